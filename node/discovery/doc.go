// Package discovery lets the processes of a cluster register services and find each other.
//
// A server calls [Register], which lists it while it is healthy. A client calls [Watch] for a live
// [List] of a service's instances, and then uses [List.Pick] or [NewTransport] to spread its calls.
// Processes outside the cluster, such as Prometheus, ask [Handler] over HTTP. [Unhealthy] says why
// an instance is not listed.
//
// # Guarantees
//
// A registration is an ephemeral record under a session of its own. An instance that dies or is
// partitioned from the quorum is delisted when that session expires: after its TTL, or after a
// failover of the shard if that takes longer. Only a quorum can delist an instance. Without one a
// List keeps its last contents, and Handler answers 503.
//
// A list is a hint. It may name an instance that died a moment ago, so it gives no mutual
// exclusion. Use a lock or an election for that.
//
// # Storage
//
// The records of a service are in the shard n.Shard(name), under the key prefix
// "oarlock/discovery/". Do not write or delete keys with that prefix.
package discovery
