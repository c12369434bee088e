// Package raftlog keeps the logs of all Raft replicas of a node in the node's single database,
// beside the replicas' state. It is dragonboat's log store (raftio.ILogDB).
//
// # What is synced, and why that is enough
//
// A replica must remember what it has told others: the entries that it acknowledged, its term and
// its vote. A write with a new term or vote, a snapshot record or a bootstrap record is synced
// before it returns. Ordinary entries are synced in the background, and the transport must hold
// their acknowledgements, in both directions, until Durable covers them. docs/internals/storage.md has the
// rules and the argument for their safety.
//
// A new commit index alone is not even written, because any leader will repeat it. It is saved with
// the replica's next write or by Close. A single proposal therefore costs each replica one sync
// instead of two.
//
// The exception is a commit index that first covers a membership change. Without it the replicas
// could wait for the votes of members that are gone, and never elect a leader to repeat it. A
// replica that is being removed saves an index just before its removal, because the others need its
// vote if they forget the removal. The replica stops permanently when it hears that its removal is
// committed, so a leader does not report that commit until it has saved it. By then the leader has
// usually dropped the replica, whose node learns of the removal by asking the group.
//
// The database has one write-ahead log, so a crash leaves a prefix of all writes, whoever made
// them. Entries are written before they are applied. It follows that:
//
//   - If state survives, so do the entries that produced it.
//   - If a snapshot record survives, so does the state that it describes, and the log may then be
//     compacted. The stored state may lag behind what is applied, but the state machine's Sync
//     writes it, and dragonboat calls Sync before it saves such a record.
//   - The state may be ahead of the saved commit index by whatever was committed since the
//     replica's last write, because dragonboat applies entries before it saves their commit. After
//     a restart dragonboat delivers those entries again once they are known to be committed, and
//     the state machine skips the ones that it has.
//
// Dragonboat has two more requirements for the commit index that it reads. The index must not be
// below the last snapshot, which ReadRaftState ensures. At most one membership change may lie above
// it, which readUncommitted ensures.
//
// # When the database fails
//
// Dragonboat ends the process on an error from its log store, so the methods that its workers call
// return no error. Instead the failure is reported, and the worker blocks in the call until
// Release, having acknowledged nothing. Release is called after dragonboat has stopped its replicas
// and closed its transport, so what the worker does next reaches neither peers nor clients.
package raftlog
