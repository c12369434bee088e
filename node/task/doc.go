// Package task runs one goroutine for each key of a changing set, such as tenants or queue
// partitions, and sends each key's HTTP requests to the node that runs the key.
//
// [Open] returns a named set. [Set.Put], [Set.Delete] and [Set.Replace] change it from any node.
// [Set.Run] runs this node's share of the tasks, and [Set.Forward] routes requests to them.
// Package node/app supplies the rest of a service.
//
// # Guarantees
//
// A key runs on the owner of its shard, or on the holder of its partition in [Options.Pool]. It
// therefore runs on one node at a time, and its fencing tokens never fall. Both also hold while the
// set changes between shards and a pool. A paused process can still act after it has lost a key, so
// fence all writes; see [Task].
//
// A request sees every change that was acknowledged before the request began.
//
// # Storage
//
// Each task is a record in the shard of its key, with its value as JSON. A node keeps in memory all
// of the set's records from the shards in which it runs any task. The names of the records and locks
// begin with "oarlock/task". Do not write or delete them.
package task
