// Package commit is the group commit queue of one ownership. It gathers the operations that arrive
// while a Raft entry is in flight, and decides which of them form the next entry. The node's Pacer
// decides when that entry is proposed.
//
// An operation is either taken for an entry or abandoned by its caller, never both. An abandoned
// operation is certainly not applied and ends with ErrNotOwner. A taken one without an answer ends
// with ErrMaybe. Session openings and the owner's urgent operations (see Sessions) do not wait
// behind other operations, so a long queue of callers cannot cost a session. The queue is
// bounded: when it is full, writes of records end with ErrFull.
//
// Entries are proposed in rounds. A round has one entry of each shard that takes part, and a Turn is
// one shard's part in a round. A sequencer begins a round once the previous round has ended and its
// callers have had time to write again. Each Queue has its own sequencer, and uses the shared sequencer
// of the Pacer while the node is busy.
//
// Requests that would only wait for a busy lock get no entry of their own; see Queue.Linger.
//
// One goroutine, the commit loop, takes operations. Any goroutine may push them.
package commit
