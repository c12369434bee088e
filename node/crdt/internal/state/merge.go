package state

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node/crdt/internal/crdtpb"
)

const (
	// maxReading bounds clocks and deadlines to 73 years, so that their sums cannot overflow.
	maxReading = 1 << 61
	// entryOverhead is about the most that an encoded entry needs besides its key.
	entryOverhead = 64
)

// Page returns the page of a writer's log that follows the cursor. It has about maxBytes.
func (s *State) Page(c *crdtpb.Cursor, maxBytes int, now time.Duration) *crdtpb.Delta {
	d := &crdtpb.Delta{Writer: c.GetWriter(), Base: c.GetBase(), Clocks: map[uint64]int64{}}
	w := s.writers[d.Writer]
	if w == nil {
		return d
	}
	d.Through, d.Clocks[w.id] = w.through, int64(w.read(now))
	// The copy of another writer's log can gain entries before the cursor, so later pages claim only
	// what was complete at the first page. This node's own log grows only at its end.
	if c.GetAfter() != 0 && w != s.self {
		d.Through = c.GetThrough()
	}
	include := func(e *entry) {
		x := &crdtpb.Entry{Key: []byte(e.item.key), Writer: e.writer.id, Seq: e.seq, Slot: e.slot, Value: e.value, Deadline: int64(e.deadline)}
		if e.tombstone {
			x.Target = e.clock.id
			d.Clocks[x.Writer], d.Clocks[x.Target] = int64(e.writer.read(now)), int64(e.clock.read(now))
		}
		d.Entries = append(d.Entries, x)
		maxBytes -= len(x.Key) + entryOverhead
	}
	w.after(max(c.GetBase(), c.GetAfter()), func(e *entry) bool {
		if maxBytes <= 0 {
			d.Through, d.Next = 0, &crdtpb.Cursor{Writer: w.id, Base: d.Base, After: e.seq - 1, Through: d.Through}
			return false
		}
		// The tombstone comes first, so that the receiver never shows the removed element.
		if t := e.removedBy(); t != nil {
			include(t)
		}
		include(e)
		return true
	})
	return d
}

// Merge merges a page. Pages may be repeated or lost, but the last page of a transfer must be merged
// only after the others. If the page is malformed, Merge changes nothing and returns an error.
func (s *State) Merge(d *crdtpb.Delta, now time.Duration) error {
	for _, x := range d.GetEntries() {
		if err := s.validate(x, d.GetClocks()); err != nil {
			return fmt.Errorf("entry %d of writer %x: %w", x.GetSeq(), x.GetWriter(), err)
		}
	}
	if err := s.MergeClocks(d.GetClocks(), now); err != nil {
		return err
	}
	for _, x := range d.GetEntries() {
		s.put(string(x.Key), entry{
			writer: s.writers[x.Writer], clock: s.writers[cmp.Or(x.Target, x.Writer)], tombstone: x.Target != 0,
			slot: x.Slot, seq: x.Seq, value: x.Value, deadline: time.Duration(x.Deadline),
		}, now)
	}
	if w := s.writers[d.GetWriter()]; w != nil && d.GetBase() <= w.through {
		w.through = max(w.through, d.GetThrough())
	}
	return nil
}

func (s *State) validate(x *crdtpb.Entry, clocks map[uint64]int64) error {
	_, hasWriter := clocks[x.GetWriter()]
	_, hasTarget := clocks[x.GetTarget()]
	switch {
	case len(x.GetKey()) == 0 || len(x.Key) > MaxKeyBytes:
		return fmt.Errorf("the key has %d bytes", len(x.GetKey()))
	case x.Seq == 0 || x.Deadline < 0 || x.Deadline > maxReading:
		return errors.New("the sequence number or the deadline is out of range")
	case !hasWriter || x.Target != 0 && !hasTarget:
		return errors.New("a clock reading is missing")
	case s.config.Kind == Counter && x.Target != 0, s.config.Kind == Set && x.Slot != 0:
		return fmt.Errorf("the entry does not belong in a %s", s.config.Kind)
	}
	return nil
}

// MergeClocks advances clocks to a peer's readings. After an error, nothing has changed.
func (s *State) MergeClocks(clocks map[uint64]int64, now time.Duration) error {
	for id, reading := range clocks {
		if id == 0 || reading < 0 || reading > maxReading {
			return fmt.Errorf("the clock reading %d of writer %x is out of range", reading, id)
		}
	}
	for id, reading := range clocks {
		s.observe(id, time.Duration(reading), now)
	}
	return nil
}

// Clocks returns the readings of this replica's own clock and of the clocks that entries use.
func (s *State) Clocks(now time.Duration) map[uint64]int64 {
	clocks := map[uint64]int64{s.self.id: int64(s.self.read(now))}
	for id, w := range s.active {
		clocks[id] = int64(w.read(now))
	}
	return clocks
}

// CorrectClocks adds this replica's reading to corrections wherever a peer's reading is behind.
func (s *State) CorrectClocks(corrections, theirs map[uint64]int64, now time.Duration) {
	for id, reading := range theirs {
		if w := s.writers[id]; w != nil && int64(w.read(now)) > reading {
			corrections[id] = int64(w.read(now))
		}
	}
}
