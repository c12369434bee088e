package replica

import "sync/atomic"

// How long a shard's Raft log is, in bytes: dragonboat counts entries, and one can have megabytes.
//
// A log that is longer than the state saves nothing, since to send the state is cheaper then (Ongaro, "Consensus: Bridging Theory and Practice", 5.1.2). But a replica that is sent the
// state needs all that is written until it has restored it and caught up, or it is sent the state again, for ever. So for a while after that, more is kept.
const (
	keepLeast = 32 << 20 // is kept however small the state is
	cutStep   = 16 << 20 // the log grows by so much between two cuts
	sentKeeps = 4        // so many times as much is kept for a replica that was sent the state,
	sentLasts = 8        // until so many times that was written: enough for one that gains an eighth on the others
)

// A stretch is a part of the log.
type stretch struct{ entries, bytes uint64 }

// A tail is what the Raft log has of applied entries. The apply worker alone uses it, but for sent.
type tail struct {
	older  []stretch // the oldest first
	newest stretch
	sent   atomic.Bool // the state was sent to a replica since cut last asked for its size
	owed   uint64      // for so many more bytes the log is kept longer
}

// begin takes what the log has at a start. It counts, or the log of a replica that is restarted often would never be cut.
func (t *tail) begin(entries, bytes uint64) {
	n := max(1, bytes/cutStep)
	for range n - 1 {
		t.older = append(t.older, stretch{entries / n, bytes / n})
	}
	t.newest = stretch{entries/n + entries%n, bytes/n + bytes%n}
}

// add notes an entry.
func (t *tail) add(bytes int) {
	t.newest.entries++
	t.newest.bytes += uint64(bytes)
}

// cut says whether the log should be cut now, and how many of its last entries stay. It asks state, what that takes on the disk, only once in cutStep.
func (t *tail) cut(state func() uint64) (keep uint64, due bool) {
	if t.newest.bytes < cutStep {
		return 0, false
	}
	want := max(keepLeast, state())
	t.owed -= min(t.owed, t.newest.bytes)
	if t.sent.Swap(false) {
		t.owed = sentLasts * sentKeeps * want
	}
	if t.owed > 0 {
		want *= sentKeeps
	}
	t.older, t.newest = append(t.older, t.newest), stretch{}
	first := len(t.older)
	for bytes := uint64(0); first > 0 && bytes < want; {
		first--
		keep, bytes = keep+t.older[first].entries, bytes+t.older[first].bytes
	}
	t.older = t.older[first:]
	return keep, first > 0
}
