package storage

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Syncs summarises the completed syncs of a store's log and manifest since the store was opened.
type Syncs struct {
	Count   uint64
	Total   time.Duration
	Longest time.Duration
}

// Steps tracks the disk operations in progress with their start times, so that a hung operation can
// be detected. The zero value is ready.
type Steps struct {
	mu    sync.Mutex   // guards begun; never held during an operation
	begun []*time.Time // a few at most, the oldest first
}

// Begin records the start of an operation. Call done when the operation ends; done returns its
// duration.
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

// Waits returns the age of the oldest operation in progress, or 0 if there is none. It never waits
// for the disk. Time during which the machine was suspended does not count.
func (s *Steps) Waits() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.begun) == 0 {
		return 0
	}
	return time.Since(*s.begun[0])
}

// maxUses is how many operations Uses tracks at a time. More are in progress only when many are
// stuck, and then a tracked operation is stuck too.
const maxUses = 64

// Uses tracks disk operations in progress, like Steps, but is cheap enough for reads: Begin reads
// no clock, takes no lock and allocates nothing. Watch measures the durations by sampling. The zero
// value is ready.
type Uses struct {
	count    atomic.Uint64
	slots    [maxUses]Use
	overflow Use // shared by untracked operations; never read
}

// A Use is one disk operation in progress.
type Use struct{ number atomic.Uint64 } // 0: the slot is free

// End records that the operation has ended.
func (u *Use) End() { u.number.Store(0) }

// Begin records the start of an operation.
func (u *Uses) Begin() *Use {
	n := u.count.Add(1)
	for i := range uint64(maxUses) {
		if use := &u.slots[(n+i)%maxUses]; use.number.CompareAndSwap(0, n) {
			return use
		}
	}
	return &u.overflow
}

// Watch returns a function that reports the age of the oldest operation in progress, counted from
// the call of the function that first saw it. The function never waits for the disk and is not safe
// for concurrent use.
func (u *Uses) Watch() func() time.Duration {
	var seen [maxUses]struct {
		number uint64
		first  time.Time
	}
	return func() (waits time.Duration) {
		for i := range seen {
			s, number := &seen[i], u.slots[i].number.Load()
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

// timing measures the disk operations on the store's log and manifest, which writes wait for.
type timing struct {
	steps    Steps
	mu       sync.Mutex // guards syncs, slowest and syncedAt; never held during an operation
	syncs    Syncs
	slowest  time.Duration // a decaying maximum of the syncs' durations
	syncedAt time.Time     // when the last sync ended

	onSync func(took time.Duration) // may be nil

	awaitSync func()       // nil on a real disk; see Guard.SimulateSyncs
	awaited   atomic.Int64 // the duration of the last awaitSync, until a sync is charged with it
}

// step runs call as a tracked operation. If sync is set, the duration is added to syncs.
func (t *timing) step(sync bool, call func() error) error {
	done := t.steps.Begin()
	err := call()
	took := done()
	if !sync {
		return err
	}
	took += time.Duration(t.awaited.Swap(0))
	if t.onSync != nil {
		t.onSync(took)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.slowest, t.syncedAt = max(took, t.slowestLocked()*7/8), time.Now()
	t.syncs.Count++
	t.syncs.Total += took
	t.syncs.Longest = max(t.syncs.Longest, took)
	return err
}

// slowestLocked returns the duration of the slowest recent syncs. An idle disk's past fades too.
func (t *timing) slowestLocked() time.Duration {
	const halfLife = 10 * time.Second
	return t.slowest >> (max(time.Since(t.syncedAt), 0) / halfLife)
}

// OnSync reports the duration of each sync to f. Call it before the store is opened.
func (g *Guard) OnSync(f func(took time.Duration)) { g.timing.onSync = f }

// SimulateSyncs makes AwaitSync call await, which may be nil. Call it before the first AwaitSync.
//
// A disk in virtual time cannot block inside a sync. Pebble and dragonboat hold mutexes during some
// syncs, and virtual time stops while a goroutine waits for a mutex. Such a disk therefore syncs at
// once, and the callers that hold no mutex spend the time beforehand.
func (g *Guard) SimulateSyncs(await func()) { g.timing.awaitSync = await }

// AwaitSync spends the time of the next sync of a simulated disk. On a real disk it does nothing.
// The caller must hold no sync.Mutex.
func (g *Guard) AwaitSync() {
	if t := &g.timing; t.awaitSync != nil && g.Err() == nil {
		done := t.steps.Begin()
		t.awaitSync()
		t.awaited.Store(int64(done()))
	}
}

// Syncs returns the store's sync statistics. It never waits for the disk.
func (g *Guard) Syncs() Syncs {
	g.timing.mu.Lock()
	defer g.timing.mu.Unlock()
	return g.timing.syncs
}

// Waits returns the age of the oldest write or sync of the store's log or manifest that is in
// progress. See Steps.Waits.
func (g *Guard) Waits() time.Duration { return g.timing.steps.Waits() }

// Overdue reports whether the operation that Waits measures has taken twice as long as the slowest
// recent syncs. That limit stays between a twentieth and a half of the election timeout. A disk that
// hangs is thus noticed soon, and a disk that is always slow is not taken for a hung one.
func (g *Guard) Overdue(electionTimeout time.Duration) bool {
	waits := g.Waits()
	g.timing.mu.Lock()
	defer g.timing.mu.Unlock()
	return waits > min(max(2*g.timing.slowestLocked(), electionTimeout/20), electionTimeout/2)
}

// Uses returns the tracker of the store's other disk operations, such as reads of tables. Other
// users of the same disk may add theirs.
func (g *Guard) Uses() *Uses { return &g.uses }
