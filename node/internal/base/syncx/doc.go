// Package syncx has the concurrency primitives that the parts of a node share. It knows nothing
// about shards or clusters.
//
// Notifier, Topics and WaitMap only say that something may have changed. To miss no change, a
// waiter takes the channel first, then checks its condition, and only then waits. Waking never
// blocks, so Raft apply workers may do it.
package syncx
