package commit

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

const (
	// The longest waits for answered callers: ordinarily, and for a crowd of at least busyCallers.
	maxGather      = 2 * time.Millisecond
	maxCrowdGather = 10 * time.Millisecond
	// maxAssembly is how long a finished entry waits for the other entries of its beat to be built.
	// Building an entry may wait for the shard's state machine.
	maxAssembly = time.Millisecond
)

// A lane is a sequence of beats. The zero value is ready to use.
type lane struct {
	last atomic.Pointer[beat] // has begun; may be nil

	mu   sync.Mutex // guards next
	next *beat      // takes more shards; may be nil
}

// A beat is one round of group commit, in which each of its shards proposes one entry.
type beat struct {
	shared bool
	began  time.Time // set before begun is closed

	begun    chan struct{} // closed when the shards may build their entries
	proposed chan struct{} // closed when the proposals have been made
	progress chan struct{} // signaled when the last shard has left, and when enough callers are back

	mu        sync.Mutex // guards the fields below
	shards    int        // that have not left
	building  int        // shards that have neither proposed nor left
	proposals []func()   // that wait for those shards
	assembly  *time.Timer
	flushed   bool      // later proposals do not wait
	ended     time.Time // when a shard last left
	answered  int       // callers that are expected to write again
	missing   int       // those of them that have not done so
	queued    int       // other callers, who were waiting at the time of the answers
}

// join adds a shard to the next beat, and returns when that beat begins. The first shard to join
// waits for the last beat and its callers on behalf of all.
func (l *lane) join(p *Pacer) *beat {
	b, first := l.enlist(l == &p.shared)
	if !first {
		<-b.begun
		return b
	}
	if last := l.last.Load(); last != nil {
		last.await(last.began.Add(p.Patience()), func() bool { return last.shards == 0 })
		last.gather(p.Busy())
	}
	if b.shared {
		runtime.Gosched() // The shards of the last callers have been woken, but have not joined yet.
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	b.began = time.Now()
	l.next = nil
	l.last.Store(b)
	close(b.begun)
	return b
}

func (l *lane) enlist(shared bool) (b *beat, first bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	first = l.next == nil
	if first {
		l.next = &beat{shared: shared, begun: make(chan struct{}), proposed: make(chan struct{}), progress: make(chan struct{}, 1)}
	}
	l.next.shards++ // Nothing else uses a beat before it begins.
	l.next.building++
	return l.next, first
}

// arrive counts a new operation as the return of a caller that the last beat has answered.
func (l *lane) arrive() {
	b := l.last.Load()
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.missing == 0 {
		return
	}
	b.missing--
	if b.shards == 0 && b.gatheredLocked() {
		syncx.Wake(b.progress)
	}
}

// gather waits for the answered callers to submit their next operations. Otherwise the first of them
// would get a beat of its own, and each caller would be in only every second beat.
//
// The usual limit is a quarter of the beat's duration, because the node may be idle meanwhile. A busy
// node gives a crowd the whole duration, so that callers on other nodes return in time too.
//
// Hundreds of callers need longer than that just to be scheduled. If few other callers are delayed,
// the wait is therefore repeated as long as at least 1/32 of the crowd arrives each time.
func (b *beat) gather(busy bool) {
	b.mu.Lock()
	ended, answered, queued := b.ended, b.answered, b.queued
	b.mu.Unlock()
	took, crowd := ended.Sub(b.began), answered >= busyCallers
	step, limit := min(took/4, maxGather), time.Duration(0)
	if crowd && busy {
		step = min(took, maxCrowdGather)
	}
	if crowd && queued <= answered/4 {
		limit = maxCrowdGather
	}
	for until, before := ended.Add(step), answered; step > 0; until = time.Now().Add(step) {
		missing := b.await(until, b.gatheredLocked)
		if 32*(before-missing) < answered || missing == 0 {
			return
		}
		before, step = missing, min(step, limit-time.Since(ended))
	}
}

// gatheredLocked reports whether enough callers are back. A shared beat does not wait for the last
// tenth, because some go on to the shards of other nodes.
func (b *beat) gatheredLocked() bool {
	return b.missing == 0 || b.shared && b.missing <= b.answered/10
}

// await waits until doneLocked is true or the deadline has passed. It returns the number of missing
// callers.
func (b *beat) await(deadline time.Time, doneLocked func() bool) (missing int) {
	for {
		b.mu.Lock()
		done, missing := doneLocked(), b.missing
		b.mu.Unlock()
		if done || time.Until(deadline) <= 0 {
			return missing
		}
		timer := time.NewTimer(time.Until(deadline))
		select {
		case <-b.progress:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// built takes a shard's proposal, or nil if the shard has none, and returns when the proposal has
// been made. One goroutine makes the proposals of all shards, because Raft's worker would otherwise
// run after the first of them.
func (b *beat) built(propose func()) {
	b.mu.Lock()
	b.building--
	last := b.building == 0
	waits := propose != nil && !last && !b.flushed
	if waits {
		b.proposals = append(b.proposals, propose)
		if b.assembly == nil {
			b.assembly = time.AfterFunc(maxAssembly, b.flush)
		}
	}
	b.mu.Unlock()
	if waits {
		<-b.proposed
	} else if propose != nil {
		propose()
	}
	if last {
		b.flush()
	}
}

// flush makes the proposals that are waiting.
func (b *beat) flush() {
	b.mu.Lock()
	proposals := b.proposals
	b.proposals, b.flushed = nil, true
	b.mu.Unlock()
	if len(proposals) == 0 {
		return
	}
	b.assembly.Stop()
	for _, propose := range proposals {
		propose()
	}
	close(b.proposed)
}

// leave ends a shard's part in the beat, just before the shard answers its callers.
func (b *beat) leave(answered, queued int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.answered += answered
	b.missing += answered
	b.queued += queued
	b.ended = time.Now()
	b.shards--
	if b.shards == 0 {
		syncx.Wake(b.progress)
	}
}
