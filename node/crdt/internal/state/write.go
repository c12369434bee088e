package state

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// slots is the number of time slots in a counter's lifetime.
const slots = 60

// Errors of local writes.
var (
	ErrFull     = errors.New("the value is full")
	ErrOverflow = errors.New("the sum would overflow an int64")
)

// Increment adds delta to a counter. The amount expires a lifetime after the current slot ends.
func (s *State) Increment(key string, delta int64, now time.Duration) error {
	if delta == 0 {
		return nil
	}
	if sum := s.Value(key, now); (sum+delta > sum) != (delta > 0) {
		return ErrOverflow
	}
	width := s.config.Lifetime / slots
	slot := s.self.read(now) / width
	return s.add(key, entry{slot: uint64(slot), value: delta, deadline: (slot+1)*width + s.config.Lifetime}, now)
}

// Insert adds an element to a set, or renews it.
func (s *State) Insert(key string, now time.Duration) error {
	return s.add(key, entry{deadline: s.self.read(now) + s.config.Lifetime}, now)
}

// Remove removes the adds of an element that this replica has seen. No limit applies.
func (s *State) Remove(key string, now time.Duration) {
	it := s.item(key, now)
	if it == nil {
		return
	}
	for _, e := range slices.Clone(it.entries) {
		if e.isLiveAdd() {
			s.write(key, entry{clock: e.clock, tombstone: true, value: int64(e.seq), deadline: e.deadline}, now)
		}
	}
}

// add writes e, plus the value of its previous version, if the limits allow that.
func (s *State) add(key string, e entry, now time.Duration) error {
	e.clock = s.self
	newKey, newEntry := true, true
	if it := s.item(key, now); it == nil {
		key = strings.Clone(key) // The key may be part of a large string.
	} else {
		i, found := it.search(&e)
		newKey, newEntry = it.value == 0, !found
		if found {
			e.value += it.entries[i].value
		}
	}
	if s.keys >= s.config.MaxKeys || s.entries >= s.config.MaxEntries {
		s.Expire(now, s.entries)
	}
	switch {
	case newKey && s.keys >= s.config.MaxKeys:
		return fmt.Errorf("%w: it has %d keys, and Options.MaxKeys is %d", ErrFull, s.keys, s.config.MaxKeys)
	case newEntry && s.entries >= s.config.MaxEntries:
		return fmt.Errorf("%w: it has %d entries, and Options.MaxEntries is %d", ErrFull, s.entries, s.config.MaxEntries)
	}
	s.write(key, e, now)
	return nil
}

// write appends e to this replica's own log.
func (s *State) write(key string, e entry, now time.Duration) {
	s.self.through++
	e.writer, e.seq = s.self, s.self.through
	s.put(key, e, now)
}
