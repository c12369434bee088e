package membership

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"
)

// selfMemberLocked returns this node as a member.
func (t *table) selfMemberLocked() Member {
	m := Member{Record: t.self.Record.clone(), State: Alive}
	if t.left {
		m.State = Left
	}
	return m
}

func (t *table) members() []Member { return t.matching(func(Member) bool { return true }) }

func (t *table) matching(match func(Member) bool) []Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	var chosen []*entry
	now := time.Now()
	for _, e := range t.entries {
		if match(Member{Record: e.Record, State: e.state(), Shaky: e.restarts.shaky(now)}) {
			chosen = append(chosen, e)
		}
	}
	slices.SortFunc(chosen, func(a, b *entry) int { return cmp.Compare(a.ID, b.ID) })
	all := make([]Member, 0, len(chosen)+1)
	for _, e := range chosen {
		all = append(all, e.member())
	}
	if self := t.selfMemberLocked(); match(self) {
		i, _ := slices.BinarySearchFunc(all, self, byID)
		all = slices.Insert(all, i, self)
	}
	return all
}

func (t *table) member(id string) (Member, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if id == t.self.ID {
		return t.selfMemberLocked(), true
	}
	if e := t.entries[id]; e != nil {
		return e.member(), true
	}
	return Member{}, false
}

func (t *table) addr(id string) (string, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if id == t.self.ID {
		return t.self.Addr, true
	}
	if e := t.entries[id]; e != nil {
		return e.Addr, true
	}
	return "", false
}

// recipient returns the recipient for messages to member id: the member's cluster, or the member
// itself if it has none. For an unknown member it returns zeros, which any node accepts.
func (t *table) recipient(id string) [recipientLen]byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[id]; e != nil {
		return e.recipient()
	}
	return [recipientLen]byte{}
}

func (rec versionedRecord) recipient() [recipientLen]byte {
	u, _ := parseUUID(cmp.Or(rec.Cluster, rec.ID)) // validated when the record was decoded
	return u
}

// clusterID returns the UUID of this node's cluster, or zeros if it has none.
func (t *table) clusterID() [recipientLen]byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	u, _ := parseUUID(t.self.Cluster)
	return u
}

func (t *table) anyPeerUp() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		if e.up {
			return true
		}
	}
	return false
}

// A failedPeer is a member that is down. Its target comes from formatTarget.
type failedPeer struct{ id, target string }

// peers returns the addresses of the other members that are up, and those members that went down
// without leaving.
func (t *table) peers() (up []string, down []failedPeer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.entries {
		foreign := t.self.Cluster != "" && e.Cluster != "" && e.Cluster != t.self.Cluster
		switch {
		case e.up:
			up = append(up, e.Addr)
		case !e.leaving && !foreign:
			// Members of other clusters are not contacted.
			down = append(down, failedPeer{e.ID, formatTarget(e.recipient(), e.Addr)})
		}
	}
	return up, down
}

// suspects returns the IDs of the members in state Suspect.
func (t *table) suspects() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var ids []string
	for id, e := range t.entries {
		if e.state() == Suspect {
			ids = append(ids, id)
		}
	}
	return ids
}

func (t *table) changes() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.changed
}

// takeReports removes and returns the queued warnings and duplicates.
func (t *table) takeReports() ([]warning, []Record) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.warnings
	t.warnings = nil
	return n, t.duplicates.take()
}

// A cursor reads the changes of a table. It holds a position, not a queue, so it skips superseded
// changes.
type cursor struct {
	t    *table
	seen uint64 // version up to which all was seen
	todo []*entry
	upTo uint64 // version at which todo was made
	// present has the members that the reader last saw as alive or suspect. The reader learns of
	// their end even if the table has forgotten them in the meantime.
	present map[string]*entry
}

// next returns the next member that changed. Without one it returns a channel that is closed at the
// next change.
func (c *cursor) next() (Member, <-chan struct{}) {
	c.t.mu.Lock()
	defer c.t.mu.Unlock()
	for {
		for len(c.todo) > 0 {
			e := c.todo[0]
			c.todo = c.todo[1:]
			if e.version > c.upTo {
				continue // changed again: the next round has it
			}
			delete(c.present, e.ID)
			if e.state() <= Suspect {
				c.present[e.ID] = e
			}
			return e.member(), nil
		}
		c.seen = c.upTo
		if c.seen == c.t.version {
			return Member{}, c.t.changed
		}
		c.upTo = c.t.version
		c.fillLocked()
		if c.t.selfVersion > c.seen {
			return c.t.selfMemberLocked(), nil
		}
	}
}

// fillLocked collects the members that changed since seen, in the order of their changes.
func (c *cursor) fillLocked() {
	var changed []*entry
	for _, e := range c.t.entries {
		if e.version > c.seen {
			changed = append(changed, e)
		}
	}
	for id, e := range c.present {
		if c.t.entries[id] == nil {
			delete(c.present, id)
			if e.version > c.seen {
				changed = append(changed, e)
			}
		}
	}
	slices.SortFunc(changed, func(a, b *entry) int { return int(a.version) - int(b.version) })
	c.todo = changed
}

// Changed returns a channel that is closed at the next change of any member's record or state, and
// by Close. To miss no change, get the channel, then read the state, then wait. Changed never
// blocks, and costs nothing while no caller waits.
func (m *Membership) Changed() <-chan struct{} { return m.table.changes() }

// Watch yields all current members, including this node, and then the latest state of each member
// that changes. A slow reader skips superseded states and blocks nothing. The sequence ends when
// ctx ends, at Close, or when the loop exits, and each loop over it starts afresh. Nothing is
// yielded when a departed member is forgotten.
func (m *Membership) Watch(ctx context.Context) iter.Seq[Member] {
	return func(yield func(Member) bool) {
		c := cursor{t: m.table, present: map[string]*entry{}}
		for ctx.Err() == nil && !m.closed() {
			member, wait := c.next()
			if wait == nil {
				if !yield(member) {
					return
				}
				continue
			}
			select {
			case <-wait:
			case <-ctx.Done():
			case <-m.done:
			}
			m.gatherChanges(ctx)
		}
	}
}
