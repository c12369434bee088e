package state

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/google/btree"
)

const (
	never = time.Duration(math.MaxInt64)
	// clockRetention is how long a writer's clock outlasts its entries. For that long, a replica
	// rejects the expired entries of a peer whose own clock stood still.
	clockRetention = 24 * time.Hour
	btreeDegree    = 16
)

// A writer is what this replica knows of one writer. The indexes are nil unless it is active.
type writer struct {
	id        uint64
	offset    time.Duration         // the writer's clock minus the local time; it only grows
	through   uint64                // the log lacks nothing up to this sequence number
	log       *btree.BTreeG[*entry] // the writer's entries, by sequence number
	deadlines *btree.BTreeG[*entry] // the entries that use the writer's clock, by deadline
	idleSince time.Duration
}

func (w *writer) read(now time.Duration) time.Duration { return now + w.offset }

// after visits the entries whose sequence number is above seq, until visit returns false.
func (w *writer) after(seq uint64, visit func(*entry) bool) {
	if w.log != nil {
		w.log.AscendGreaterOrEqual(&entry{seq: seq, serial: math.MaxUint64}, visit)
	}
}

// nextExpiry returns the local time at which the next entry on the writer's clock expires.
func (w *writer) nextExpiry() time.Duration {
	if w.deadlines != nil {
		if e, ok := w.deadlines.Min(); ok {
			return e.expiry()
		}
	}
	return never
}

// expiry returns the entry's deadline in local time.
func (e *entry) expiry() time.Duration { return e.deadline - e.clock.offset }

// observe records that a writer's clock has reached the reading, and returns the writer.
func (s *State) observe(id uint64, reading, now time.Duration) *writer {
	w := s.writers[id]
	if w == nil {
		w = &writer{id: id, offset: reading - now, idleSince: now}
		s.writers[id] = w
	}
	w.offset = max(w.offset, reading-now)
	s.nextExpiry = min(s.nextExpiry, w.nextExpiry())
	return w
}

func (s *State) activate(w *writer) {
	if w.log != nil {
		return
	}
	s.active[w.id] = w
	w.log = btree.NewG(btreeDegree, func(a, b *entry) bool {
		return a.seq < b.seq || a.seq == b.seq && a.serial < b.serial
	})
	w.deadlines = btree.NewG(btreeDegree, func(a, b *entry) bool {
		return a.deadline < b.deadline || a.deadline == b.deadline && a.serial < b.serial
	})
}

func (s *State) index(e *entry) {
	s.activate(e.writer)
	s.activate(e.clock)
	e.writer.log.ReplaceOrInsert(e)
	e.clock.deadlines.ReplaceOrInsert(e)
	s.entries++
	s.nextExpiry = min(s.nextExpiry, e.expiry())
}

func (s *State) unindex(e *entry) {
	e.writer.log.Delete(e)
	e.clock.deadlines.Delete(e)
	s.entries--
}

// Expire drops the expired entries of up to limit keys. It returns the time at which to call it
// again, which is not after now if expired entries remain.
func (s *State) Expire(now time.Duration, limit int) (next time.Duration) {
	if now >= s.nextExpiry {
		s.nextExpiry = never
		for _, w := range s.active {
			for ; limit > 0 && w.nextExpiry() <= now; limit-- {
				e, _ := w.deadlines.Min()
				s.expireItem(e.item, now)
			}
			s.nextExpiry = min(s.nextExpiry, w.nextExpiry())
		}
		for id, w := range s.active {
			if w.log.Len() == 0 && w.deadlines.Len() == 0 {
				w.log, w.deadlines, w.idleSince = nil, nil, now
				delete(s.active, id)
			}
		}
	}
	if now >= s.nextForget {
		s.nextForget = now + time.Hour
		maps.DeleteFunc(s.writers, func(_ uint64, w *writer) bool {
			return w != s.self && w.log == nil && now-w.idleSince >= clockRetention
		})
	}
	return min(s.nextExpiry, s.nextForget)
}

// expireItem drops all expired entries of a key at once, so that no add outlasts its tombstone.
func (s *State) expireItem(it *item, now time.Duration) {
	var dropped int64
	it.entries = slices.DeleteFunc(it.entries, func(e *entry) bool {
		if e.expiry() > now {
			return false
		}
		dropped += e.value
		s.unindex(e)
		return true
	})
	s.revalue(it, -dropped)
	if len(it.entries) == 0 {
		delete(s.items, it.key)
	}
}
