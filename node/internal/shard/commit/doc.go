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
// One goroutine, the commit loop, takes operations. Any goroutine may push them.
package commit
