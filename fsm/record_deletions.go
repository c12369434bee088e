package fsm

import "sync"

// Limits of recentDeletions.
const (
	maxDeletionBytes = 128 << 10
	deletionOverhead = 48 // approximate bytes per key
)

// recentDeletions remembers the keys that were deleted last. If no key of a range was deleted after
// a revision, a listing of that revision finds all of its keys among the current records, and need
// not search the history for others. This affects only speed. The zero value knows nothing.
type recentDeletions struct {
	mu    sync.RWMutex        // guards the fields below
	since Revision            // all later deletions are in last; zero before the first change
	last  map[string]Revision // the last deletion of each key
	size  int
}

// note must be called for each change before readers can see it. The shard is at revision now.
func (d *recentDeletions) note(e *edit, now Revision) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.since == 0 || d.size > maxDeletionBytes {
		d.since, d.last, d.size = now, map[string]Revision{}, 0
	}
	if e.rec != nil {
		return
	}
	if _, known := d.last[string(e.key)]; !known {
		d.size += len(e.key) + deletionOverhead
	}
	d.last[string(e.key)] = now
}

// mayAffect reports whether a key in q's range may have been deleted after q.At.
func (d *recentDeletions) mayAffect(q *ListQuery) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	switch {
	case d.since == 0 || q.At < d.since:
		return true
	case q.isOneKey():
		return d.last[string(q.From)] > q.At
	}
	for key, rev := range d.last {
		if rev > q.At && q.covers([]byte(key)) {
			return true
		}
	}
	return false
}
