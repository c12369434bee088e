package membership

import "time"

const (
	duplicateReportInterval = 10 * time.Second // between two reports of the same duplicate
	maxDuplicates           = 64               // remembered at one time
)

// A processID identifies one process of a node. The nonce distinguishes it from a copy with the
// same incarnation.
type processID struct{ incarnation, nonce uint64 }

func (r Record) processID() processID { return processID{r.Incarnation, r.Nonce} }

// Admit reports whether to accept a process that introduces itself as node id. It accepts the known
// process, a later incarnation, or the first process seen. It never blocks.
//
// The accepted process is remembered, even if gossip has not seen it or later forgets the node.
// From then on, any other process with the same or an earlier incarnation is refused, because it
// runs in a copy of the node's directory.
func (m *Membership) Admit(id string, incarnation, nonce uint64) bool {
	return m.table.admit(id, processID{incarnation, nonce})
}

func (t *table) admit(id string, p processID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if id == t.self.ID {
		return p == t.self.processID()
	}
	return t.admitLocked(id, p) == nil
}

// admitLocked records b as the process of node id, unless a later incarnation or another process
// with the same incarnation is known.
func (t *table) admitLocked(id string, p processID) error {
	known, ok := t.processes[id]
	switch {
	case ok && p == known:
		return nil
	case ok && p.incarnation < known.incarnation:
		return errStale
	case ok && p.incarnation == known.incarnation:
		return errDuplicate
	case ok || t.reserveProcessLocked():
		t.processes[id] = p
	}
	return nil
}

// reserveProcessLocked makes room for one more process, if necessary by forgetting a non-member.
func (t *table) reserveProcessLocked() bool {
	if len(t.processes) < maxMembers {
		return true
	}
	for id := range t.processes {
		if t.entries[id] == nil {
			delete(t.processes, id)
			return true
		}
	}
	return false
}

// duplicates tracks other processes that use this node's ID. Each process is reported at most once
// per duplicateReportInterval, as long as there are fewer than maxDuplicates.
type duplicates struct {
	pending    []Record             // not yet passed to Config.OnConflict
	reportedAt map[uint64]time.Time // time of the last report, by nonce
}

// add reports whether r should be reported now, and queues it if so.
func (d *duplicates) add(r Record, now time.Time) bool {
	if at, ok := d.reportedAt[r.Nonce]; ok && now.Sub(at) < duplicateReportInterval {
		return false
	}
	if d.reportedAt == nil || len(d.reportedAt) >= maxDuplicates {
		d.reportedAt = make(map[uint64]time.Time)
	}
	d.reportedAt[r.Nonce] = now
	d.pending = append(d.pending, r)
	return true
}

func (d *duplicates) take() []Record {
	pending := d.pending
	d.pending = nil
	return pending
}
