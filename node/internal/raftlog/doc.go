// Package raftlog keeps the log of every Raft replica of a node in the node's one database, beside the replicas' state. It is
// dragonboat's log store (raftio.ILogDB).
//
// # What is synced, and why that is enough
//
// Raft answers for what it has told others: the entries that it acknowledged, its term and its vote. So a write with entries, a new term
// or vote, a snapshot's record or a bootstrap record is synced before it returns. A commit index alone is not even written: it is a
// bound that any leader tells again, and it goes along with the next write of its replica, or with Close. A lone proposal so costs
// each replica one sync, not two. The one exception is a commit index that covers a change of the group's members for the first time: without it no leader may
// come to be that could tell it, since the replicas would wait for votes of members that are gone.
// A replica that is removed itself saves an index before that step: should the others have forgotten it, they need its vote. And since it stops for good when it
// hears that this step is committed, a leader does not tell it before it has saved that itself. Mostly the leader has left it out by then,
// and its node hears of the removal by asking the group.
//
// The database has one write-ahead log, and what a crash leaves is a prefix of everything that was written to it, by whomever. Entries are
// written before they are applied. Hence:
//
//   - State that survives implies the entries that it came from. Log and state are never lost apart.
//   - A snapshot's record that survives implies the state that it speaks of, and the log may then be cut. The state may lag behind what is applied, but is written in
//     the state machine's Sync, which dragonboat calls before it saves such a record.
//   - The state may be ahead of the saved commit index, by as much as was committed since the replica's last write: dragonboat
//     applies entries before it saves that they are committed. After a restart it hands them out again once they are
//     known to be committed, and the state machine leaves out what it has.
//   - A worker's write that is followed by another's sync needs none of its own. It returns when a sync that began after it is through: see siblings.
//
// dragonboat demands two things more of the commit index that it reads: not below the last snapshot, which ReadRaftState sees to, and no more than one change of
// members above it, which readUncommitted does.
//
// # When the database fails
//
// dragonboat ends the process on an error of its log store. So whatever its workers call returns no error: the failure is reported, and
// the worker is held, in the call, with nothing acknowledged, until Release. That is called when dragonboat has stopped its
// replicas and closed its transport: what it goes on to do then reaches neither peers nor clients.
package raftlog
