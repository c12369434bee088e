// Package definitions carries the definitions of pools, schedules, task sets and entity kinds through
// the loss of their shard.
//
// While the shard is stopped, a new node can [Borrow] a definition from another node, and can thus
// serve the keys of the other shards.
//
// A recovery may continue the shard empty or from older data. Each node that uses a definition has a
// [Keeper], which then stores the definition again. A new process could be faster, and create another
// definition under the same name. It therefore calls [Recall] before it creates a definition.
package definitions
