package membership

import (
	"slices"
	"time"
)

// Limits of the table. A failed member is kept for a long time, because its address is needed to
// find it again.
const (
	maxMembers      = 4096
	maxWarnings     = 256 // queued warnings, and remembered warning keys
	leftRetention   = time.Hour
	failedRetention = 72 * time.Hour
)

func (t *table) wakeLocked() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// warnOnceLocked queues a warning unless there was one for key. It forgets all keys when there are
// too many.
func (t *table) warnOnceLocked(key, text string, args ...any) {
	if _, ok := t.warned[key]; ok {
		return
	}
	if len(t.warned) >= maxWarnings {
		clear(t.warned)
	}
	t.warned[key] = struct{}{}
	if len(t.warnings) < maxWarnings {
		t.warnings = append(t.warnings, warning{text, args})
	}
	t.wakeLocked()
}

// reserveMemberLocked makes room for one more member, if necessary by forgetting the one that has
// been down longest.
func (t *table) reserveMemberLocked() bool {
	if len(t.entries)+1 < maxMembers {
		return true
	}
	var oldest *entry
	for _, e := range t.entries {
		if !e.up && (oldest == nil || e.downSince.Before(oldest.downSince)) {
			oldest = e
		}
	}
	if oldest == nil {
		return false
	}
	delete(t.entries, oldest.ID)
	t.notifyLocked()
	return true
}

// prune drops members that have been down for longer than failedRetention or leftRetention.
func (t *table) prune(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, e := range t.entries {
		keep := failedRetention
		if e.leaving {
			keep = leftRetention
		}
		if !e.up && now.Sub(e.downSince) > keep {
			delete(t.entries, id)
			t.notifyLocked()
		}
	}
}

// applyRetention forgets the members whose Config.Retention has passed. It returns a channel that
// fires when the next member is due, or nil.
func (t *table) applyRetention(retention func(Member) time.Duration) <-chan time.Time {
	if retention == nil {
		return nil
	}
	var waits []time.Duration
	for _, e := range t.goneEntries() {
		keep := retention(e.member())
		if left := keep - time.Since(e.downSince); left > 0 {
			waits = append(waits, left)
		} else if keep > 0 {
			t.forget(e.ID, e.version)
		}
	}
	if len(waits) == 0 {
		return nil
	}
	return time.After(slices.Min(waits))
}

// goneEntries returns copies of the members that have failed or left.
func (t *table) goneEntries() (gone []entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		if e.state() > Suspect {
			gone = append(gone, *e)
		}
	}
	return gone
}

func (t *table) downtime(id string) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[id]; e != nil && !e.up {
		return time.Since(e.downSince)
	}
	return 0
}

// forget drops a member, unless it has changed since the given version. The process of a member with
// a lasting directory stays known, so that an older copy of the directory is still refused.
func (t *table) forget(id string, version uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[id]; e != nil && e.version == version {
		delete(t.entries, id)
		if e.Ephemeral {
			delete(t.processes, id)
		}
		t.notifyLocked()
	}
}

// mergeLeaveRecord stores the final record of a member that left. A third node relays the record,
// in case this node missed it.
func (t *table) mergeLeaveRecord(meta []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	rec, err := decodeRecord(meta)
	if err != nil || !rec.leaving || t.frozen {
		return
	}
	if e := t.entries[rec.ID]; e != nil && t.admitLocked(rec.ID, rec.processID()) == nil {
		t.updateLocked(e, rec, meta)
	}
}

// leaveRecords returns the encoded records of up to n members that left most recently.
func (t *table) leaveRecords(n int) [][]byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	var gone []*entry
	for _, e := range t.entries {
		if !e.up && e.leaving {
			gone = append(gone, e)
		}
	}
	slices.SortFunc(gone, func(a, b *entry) int { return b.downSince.Compare(a.downSince) })
	var metas [][]byte
	for _, e := range gone[:min(n, len(gone))] {
		metas = append(metas, e.meta)
	}
	return metas
}
