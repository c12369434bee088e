package replica

import "sync/atomic"

// These constants bound a shard's Raft log in bytes. Dragonboat counts only entries, and one entry
// can have megabytes.
//
// A log that is larger than the state saves nothing, because sending the state is then cheaper
// (Ongaro, "Consensus: Bridging Theory and Practice", 5.1.2). But a replica that is sent the state
// needs all entries that are written until it has restored the state and caught up. Otherwise it
// would be sent the state again, endlessly. So more is kept for a while after the state is sent.
const (
	keepLeast = 32 << 20 // minimum kept, however small the state is
	cutStep   = 16 << 20 // growth of the log between two compactions
	sentKeeps = 4        // factor by which more is kept after the state was sent
	sentLasts = 8        // lasts for this multiple of that size: enough to catch up at 1/8 faster
)

// A stretch is a part of the log.
type stretch struct{ entries, bytes uint64 }

// A tail tracks the applied entries in the Raft log. Only the apply worker uses it, except for the
// field sent.
type tail struct {
	older  []stretch // the oldest first
	newest stretch
	sent   atomic.Bool // the state was sent to a replica since cut last asked for its size
	owed   uint64      // bytes still to be written before the log returns to its usual size
}

// begin counts the entries that the log has at startup. Otherwise the log of a replica that
// restarts often would never be compacted.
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

// cut reports whether the log should be compacted now, and how many of its last entries to keep. It
// calls state, which returns the state's size on disk, only once per cutStep.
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
