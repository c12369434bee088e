// Package barrier makes processes wait for each other.
//
//   - [Hold] and [Wait] form a barrier: others wait while one process does some work.
//   - [Double] is a double barrier: a group starts its work together and finishes together.
//   - A [Latch] opens once enough distinct parts have counted down.
//
// A participant of Hold or Double counts as dead when its session expires, which takes
// Config.SessionTTL. The others then get [ErrBroken]. They neither wait forever nor continue as if
// the work were done. A Latch has no participants: what has counted down stays counted.
//
// A caller of Double that died just before the round can still be counted, and then breaks the round.
// A holder does not wait for processes that have already passed the barrier. To keep their work out,
// use node.Shard.RLock.
//
// Hold, Double and both Wait calls block until their condition holds or their context ends, also
// while the cluster is forming or has no quorum. The other calls are single requests, which can fail
// with node.ErrNoQuorum. A bad argument gives node.ErrInvalid.
//
// Names have 1 to 200 bytes, and each of the three kinds has its own namespace. The records are in
// Node.Shard(name), under the key prefix "oarlock/barrier/".
package barrier
