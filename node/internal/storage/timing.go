package storage

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Syncs are the syncs of a store's log that have come back since it was opened.
type Syncs struct {
	Count   uint64
	Total   time.Duration // that they took
	Longest time.Duration
}

// Steps are the steps of a disk that are under way. It is told before and after each, and so also knows of one that does not come back. The zero value is ready.
type Steps struct {
	mu    sync.Mutex   // guards begun; never held over a step
	begun []*time.Time // a few at most, the oldest first
}

// Begin notes that a step begins. The caller calls done after it, which says how long it took.
func (s *Steps) Begin() (done func() time.Duration) {
	began := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.begun = append(s.begun, &began)
	return func() time.Duration {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.begun = slices.DeleteFunc(s.begun, func(x *time.Time) bool { return x == &began })
		return time.Since(began)
	}
}

// Waits is for how long the oldest step has been under way, 0 if there is none. It never waits for the disk. Time for which the machine was suspended does
// not count.
func (s *Steps) Waits() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.begun) == 0 {
		return 0
	}
	return time.Since(*s.begun[0])
}

// maxUses is how many uses of a disk are noted at a time. More are under way only where many wait, and then one of those that are noted does.
const maxUses = 64

// Uses are the uses of a disk that are under way, reads and all. To note one takes no clock, lock or memory, so that a read costs what it did; how long it takes is seen by
// who watches. The zero value is ready.
type Uses struct {
	count    atomic.Uint64
	underWay [maxUses]Use
	unnoted  Use // for those that find no room; it says nothing
}

// A Use is one use of a disk.
type Use struct{ number atomic.Uint64 } // 0: none

// End notes that it has ended.
func (u *Use) End() { u.number.Store(0) }

// Begin notes that a use begins.
func (u *Uses) Begin() *Use {
	n := u.count.Add(1)
	for i := range uint64(maxUses) {
		if use := &u.underWay[(n+i)%maxUses]; use.number.CompareAndSwap(0, n) {
			return use
		}
	}
	return &u.unnoted
}

// Watch returns a function that says for how long the oldest use has been under way, as far as earlier calls of the function saw it. It never waits for the disk. One goroutine
// at a time may call it.
func (u *Uses) Watch() func() time.Duration {
	var seen [maxUses]struct {
		number uint64
		first  time.Time
	}
	return func() (waits time.Duration) {
		for i := range seen {
			s, number := &seen[i], u.underWay[i].number.Load()
			if s.number != number {
				s.number, s.first = number, time.Now()
			}
			if number != 0 {
				waits = max(waits, time.Since(s.first))
			}
		}
		return waits
	}
}

// timing is how long a store's disk takes for what is done to the store's log, which all writes wait for, and to its manifest.
type timing struct {
	steps Steps
	mu    sync.Mutex // guards syncs; never held over a step
	syncs Syncs
}

// step runs call.
func (t *timing) step(sync bool, call func() error) error {
	done := t.steps.Begin()
	err := call()
	took := done()
	if !sync {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.syncs.Count++
	t.syncs.Total += took
	t.syncs.Longest = max(t.syncs.Longest, took)
	return err
}

// Syncs returns what the syncs of the store's log took. It never waits for the disk.
func (p *Guard) Syncs() Syncs {
	p.timing.mu.Lock()
	defer p.timing.mu.Unlock()
	return p.timing.syncs
}

// Waits is for how long the store's log has waited for the oldest write or sync that is under way: see Steps.
func (p *Guard) Waits() time.Duration { return p.timing.steps.Waits() }

// Uses are those of the store's disk that its log does not wait for, such as reads of tables. Others who use the same disk add theirs.
func (p *Guard) Uses() *Uses { return &p.uses }
