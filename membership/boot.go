package membership

import "time"

const (
	rivalEvery = 10 * time.Second // between two reports of one rival
	maxRivals  = 64               // that are remembered
)

// A boot identifies one process of a node. The nonce distinguishes it from a copy with the same
// incarnation.
type boot struct{ incarnation, nonce uint64 }

func (r Record) boot() boot { return boot{r.Incarnation, r.Nonce} }

// Admit reports whether to accept a process that introduces itself as node id. It accepts the known
// process, a later incarnation, or the first process seen. It never blocks.
//
// The accepted process is remembered, even if gossip has not seen it or later forgets the node.
// From then on, any other process with the same or an earlier incarnation is refused, because it
// runs in a copy of the node's directory.
func (m *Membership) Admit(id string, incarnation, nonce uint64) bool {
	return m.table.admit(id, boot{incarnation, nonce})
}

func (t *table) admit(id string, b boot) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if id == t.self.ID {
		return b == t.self.boot()
	}
	return t.bootLocked(id, b) == nil
}

// bootLocked records b as the process of node id, unless a later incarnation or another process
// with the same incarnation is known.
func (t *table) bootLocked(id string, b boot) error {
	known, ok := t.boots[id]
	switch {
	case ok && b == known:
		return nil
	case ok && b.incarnation < known.incarnation:
		return errStale
	case ok && b.incarnation == known.incarnation:
		return errRival
	case ok || t.bootRoomLocked():
		t.boots[id] = b
	}
	return nil
}

// bootRoomLocked makes room for one more process, if necessary by forgetting a non-member.
func (t *table) bootRoomLocked() bool {
	if len(t.boots) < maxMembers {
		return true
	}
	for id := range t.boots {
		if t.entries[id] == nil {
			delete(t.boots, id)
			return true
		}
	}
	return false
}

// rivals are other processes with this node's ID.
type rivals struct {
	fresh []Record             // to be reported
	told  map[uint64]time.Time // by nonce: when it was reported last
}

// add reports whether r should be reported now, and queues it if so.
func (v *rivals) add(r Record, now time.Time) bool {
	if at, ok := v.told[r.Nonce]; ok && now.Sub(at) < rivalEvery {
		return false
	}
	if v.told == nil || len(v.told) >= maxRivals {
		v.told = make(map[uint64]time.Time)
	}
	v.told[r.Nonce] = now
	v.fresh = append(v.fresh, r)
	return true
}

func (v *rivals) take() []Record {
	fresh := v.fresh
	v.fresh = nil
	return fresh
}
