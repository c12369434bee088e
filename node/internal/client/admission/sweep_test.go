//go:build integration

package admission

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A phase is a load, and the delays that it meets.
type phase struct {
	work, roundTrip, timeout time.Duration // work is a sync, or the time of a handler
	cost                     int
	load                     float64 // relative to the capacity
}

// A mix offers an owner one phase after another. The owner is on the first node.
type mix struct {
	slots   int  // if set, the owner runs that many handlers at once; otherwise it commits entries
	nodes   int  // that make calls
	cancels bool // the callers cancel instead of setting deadlines
	phases  [2]phase
}

const entryCalls, entryCost = 256, 160

func (m mix) capacity(p phase) float64 {
	if m.slots > 0 {
		return float64(m.slots) / p.work.Seconds()
	}
	return float64(callsPerEntry(p.cost)) / (p.work + p.roundTrip).Seconds()
}

func callsPerEntry(cost int) int {
	if cost == 1 {
		return entryCalls
	}
	return entryCost / cost
}

// lone returns the delay of a single call from another node.
func (m mix) lone(p phase) time.Duration {
	if m.slots > 0 {
		return p.work + p.roundTrip
	}
	return p.work + 2*p.roundTrip
}

// dice draws the settings of a load.
type dice struct{ *rand.Rand }

// between returns a number whose logarithm is evenly distributed.
func (d dice) between(least, most float64) float64 { return least * math.Pow(most/least, d.Float64()) }

func (d dice) milliseconds(least, most float64) time.Duration {
	return time.Duration(d.between(least, most)) * time.Millisecond
}

// drawMix returns a mix whose last phase has one of the given loads. Each setting changes in some mixes.
func drawMix(seed uint64, loads ...float64) mix {
	r := rand.New(rand.NewPCG(seed, 1))
	between := dice{r}.milliseconds
	draw := func() phase {
		return phase{
			work: between(2, 400), roundTrip: time.Duration(r.IntN(2)) * between(2, 150), timeout: between(300, 10_000),
			cost: []int{1, 1, 3, 8, 32}[r.IntN(5)], load: []float64{0.05, 0.3, 0.6}[r.IntN(3)],
		}
	}
	for {
		m := mix{slots: []int{0, 0, 0, 1, 20, 400}[seed%6], nodes: 1 + 2*r.IntN(2), cancels: r.IntN(5) == 0}
		first, last, other := draw(), draw(), draw()
		last.load = loads[r.IntN(len(loads))]
		first.work, first.roundTrip, first.timeout, first.cost = last.work, last.roundTrip, last.timeout, last.cost
		if r.IntN(2) == 0 {
			first.work, first.roundTrip = other.work, other.roundTrip
		}
		if r.IntN(3) == 0 {
			first.timeout, first.cost = other.timeout, other.cost
		}
		if r.IntN(2) == 0 { // The rate stays, if the first phase can bear it.
			first.load = min(last.load*m.capacity(last)/m.capacity(first), 0.6)
		}
		m.phases = [2]phase{first, last}
		if m.isUsable(first) && m.isUsable(last) && m.capacity(last)*last.timeout.Seconds() >= 20 {
			return m
		}
	}
}

// isUsable reports whether calls can succeed in a phase, and whether the phase is cheap to run.
func (m mix) isUsable(p phase) bool {
	longest := p.timeout / 10 * 9
	if p.load > 1 {
		longest = p.timeout / 2
	}
	return m.lone(p) <= longest && p.load*m.capacity(p)*p.timeout.Seconds() < 1500
}

// An owner serves calls in order, and skips those whose callers have left.
type owner struct {
	mix
	entry   int // if set, the number of calls in an entry
	mu      sync.Mutex
	phase   phase
	queue   []*request
	working int
	workers sync.WaitGroup
}

type request struct {
	ctx  context.Context
	cost int
	done chan struct{}
}

func (o *owner) current() phase {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.phase
}

func (o *owner) call(ctx context.Context, node, cost int) bool {
	way := time.Duration(min(node, 1))*o.current().roundTrip/2 + time.Microsecond
	if !syncx.Sleep(ctx, way) {
		return false
	}
	r := &request{ctx, cost, make(chan struct{})}
	o.mu.Lock()
	o.queue = append(o.queue, r)
	if o.working < max(o.slots, 1) {
		o.working++
		o.workers.Go(o.work)
	}
	o.mu.Unlock()
	select {
	case <-r.done:
		return syncx.Sleep(ctx, way)
	case <-ctx.Done():
		return false
	}
}

func (o *owner) work() {
	for taken, takes := o.take(); len(taken) > 0; taken, takes = o.take() {
		time.Sleep(takes)
		for _, r := range taken {
			close(r.done)
			time.Sleep(time.Nanosecond)
		}
		time.Sleep(10 * time.Microsecond)
	}
}

// take returns the next entry or the next call for a handler, with the time that it takes.
func (o *owner) take() (taken []*request, takes time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	room := cmp.Or(o.entry, callsPerEntry(o.phase.cost))
	takes = o.phase.work + o.phase.roundTrip
	if o.slots > 0 {
		room, takes = 1, o.phase.work
	}
	for ; len(o.queue) > 0 && len(taken) < room; o.queue = o.queue[1:] {
		if o.queue[0].ctx.Err() == nil {
			taken = append(taken, o.queue[0])
		}
	}
	if len(taken) == 0 {
		o.working--
	}
	return taken, takes
}

// A tally counts the outcomes of a mix. The last three fields cover the second half of the last phase.
type tally struct {
	calls, failed   int
	judged, unknown int
	served          [3]int // by node
}

func (y tally) goodput() int { return y.served[0] + y.served[1] + y.served[2] }

// lastTimeouts is the length of the last phase.
const lastTimeouts = 12

// shareOfCapacity returns the goodput of the judged calls, relative to the capacity.
func (m mix) shareOfCapacity(y tally) float64 {
	p := m.phases[1]
	return float64(y.goodput()) / (m.capacity(p) * p.timeout.Seconds() * lastTimeouts * 2 / 3)
}

func (m mix) run(t *testing.T, seed uint64, admits bool) (y tally) {
	synctest.Test(t, func(*testing.T) {
		policy := ForShards("calls")
		if m.slots > 0 {
			policy = ForHandlers("calls")
		}
		var queues [3]*Queue
		for i := range queues {
			queues[i] = New(policy, &base.Refusals{})
		}
		o, random := &owner{mix: m}, rand.New(rand.NewPCG(seed, 2))
		var callers sync.WaitGroup
		var mu sync.Mutex
		call := func(p phase, node int, judged bool) {
			ctx, cancel := context.WithTimeout(context.Background(), p.timeout)
			defer cancel()
			if m.cancels {
				ctx = hiddenDeadline{ctx}
			}
			if !admits {
				ctx = base.InBackground(ctx)
			}
			ticket, err := queues[node].Enter(ctx, Call{Cost: p.cost, KeyHash: rand.Uint64()})
			ok := err == nil && o.call(ctx, node, p.cost)
			ticket.Leave(ok)
			mu.Lock()
			defer mu.Unlock()
			y.count(node, judged, err == nil, ok)
		}
		for i, p := range m.phases {
			o.mu.Lock()
			o.phase = p
			o.mu.Unlock()
			length := []time.Duration{2, lastTimeouts}[i] * p.timeout
			for began := time.Now(); time.Since(began) < length; {
				node, judged := random.IntN(m.nodes), i == 1 && time.Since(began) > length/3
				callers.Go(func() { call(p, node, judged) })
				time.Sleep(time.Duration(random.ExpFloat64() / p.load / m.capacity(p) * 1e9))
			}
		}
		callers.Wait()
		o.workers.Wait()
		time.Sleep(2 * time.Second)
	})
	return y
}

func (y *tally) count(node int, judged, began, ok bool) {
	y.calls++
	if !ok {
		y.failed++
	}
	if !judged {
		return
	}
	y.judged++
	if ok {
		y.served[node]++
	} else if began {
		y.unknown++
	}
}

// hiddenDeadline is the context of an HTTP request, which ends without a visible deadline.
type hiddenDeadline struct{ context.Context }

func (hiddenDeadline) Deadline() (time.Time, bool) { return time.Time{}, false }

func sweep(t *testing.T, f func(*testing.T, uint64)) { sweepSeeds(t, 18, 100, f) }

func sweepSeeds(t *testing.T, seeds, nightlySeeds uint64, f func(*testing.T, uint64)) {
	if os.Getenv("OARLOCK_NIGHTLY") == "1" {
		seeds = nightlySeeds
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { f(t, seed) })
	}
}

// A load that meets its deadlines without admission loses at most 0.5% of its calls with admission.
func TestSweep_LoadsThatFit(t *testing.T) {
	sweep(t, func(t *testing.T, seed uint64) {
		m := drawMix(seed, 0.3, 0.6, 0.8, 0.9)
		with := m.run(t, seed, true)
		if with.failed*200 <= with.calls {
			return
		}
		without := m.run(t, seed, false)
		t.Logf("%+v: %d of %d calls failed, and %d without admission", m, with.failed, with.calls, without.failed)
		if without.failed == 0 {
			t.Error("want at most 0.5% failures")
		}
	})
}

// An overload of disks keeps 70% of the capacity, few calls end with an unknown outcome, and no node starves. Handlers,
// and calls that need over a third of their time or hide their deadlines, must do no worse than without admission.
func TestSweep_Overloads(t *testing.T) {
	sweep(t, func(t *testing.T, seed uint64) {
		m := drawMix(seed, 1.3, 2, 5)
		y, p := m.run(t, seed, true), m.phases[1]
		goodput := m.shareOfCapacity(y)
		t.Logf("%+v: goodput %.0f%%, unknown %d%%, served %v", m, 100*goodput, 100*y.unknown/y.judged, y.served)
		starves := slices.Min(y.served[:m.nodes])*40 < y.goodput()
		switch {
		case goodput >= 0.7 && y.unknown*10 <= y.judged && !starves:
		case m.slots == 0 && !m.cancels && m.lone(p) <= p.timeout/3:
			t.Error("want a goodput of 70%, at most 10% unknown outcomes, and a share for each node")
		case y.goodput() < m.run(t, seed, false).goodput():
			t.Error("more calls succeeded without admission")
		}
	})
}

// The limit of an overload does not starve a disk that then becomes much slower.
func TestQueue_SlowdownDuringOverload(t *testing.T) {
	for _, work := range []time.Duration{100 * time.Millisecond, 150 * time.Millisecond, 300 * time.Millisecond} {
		m := mix{nodes: 1, phases: [2]phase{
			{work: 10 * time.Millisecond, timeout: time.Second, cost: 8, load: 2},
			{work: work, timeout: time.Second, cost: 8, load: 1.3},
		}}
		if got := m.shareOfCapacity(m.run(t, 1, true)); got < 0.5 {
			t.Errorf("syncs of %v: got a goodput of %.0f%%, want 50%%", work, 100*got)
		}
	}
}

// An overload of disks keeps half of the capacity if the callers show their timeouts only by cancelling.
func TestSweep_HiddenDeadlines(t *testing.T) {
	sweep(t, func(t *testing.T, seed uint64) {
		m := drawMix(6*seed, 2, 5) // Every sixth mix has disks.
		for other := seed; m.lone(m.phases[1]) > m.phases[1].timeout/3; m = drawMix(6*other, 2, 5) {
			other += 1000
		}
		m.cancels = true
		goodput := m.shareOfCapacity(m.run(t, seed, true))
		t.Logf("%+v: goodput %.0f%%", m, 100*goodput)
		if goodput < 0.5 {
			t.Error("want a goodput of 50%")
		}
	})
}

// Handlers that need no common resource differ in length, and some clients leave early. That is no overload.
func TestSweep_UnequalHandlers(t *testing.T) {
	sweep(t, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 3))
			median := time.Duration(20+random.IntN(800)) * time.Millisecond
			spread, leaving := 0.3+random.Float64(), []float64{0, 0.2, 0.4, 0.6, 0.8}[seed%5]
			gap := median / time.Duration(30+random.IntN(300))
			q := New(ForHandlers("calls"), &base.Refusals{})
			var callers sync.WaitGroup
			var fitting, lost atomic.Int64
			for range 5000 {
				takes := time.Duration(float64(median) * math.Exp(spread*random.NormFloat64()))
				timeout := median * []time.Duration{4, 10, 40}[random.IntN(3)]
				leaves := random.Float64() < leaving
				callers.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					defer cancel()
					ticket, err := q.Enter(ctx, Call{Cost: 1, KeyHash: rand.Uint64()})
					inTime := err == nil && syncx.Sleep(ctx, takes)
					ticket.Leave(inTime && !leaves)
					if takes < timeout {
						fitting.Add(1)
					}
					if takes < timeout && !inTime {
						lost.Add(1)
					}
				})
				time.Sleep(time.Duration(random.ExpFloat64() * float64(gap)))
			}
			callers.Wait()
			time.Sleep(2 * time.Second)
			if lost.Load()*200 > fitting.Load() {
				t.Errorf("lost %d of %d calls, want at most 0.5%% (median %v, spread %.1f, gap %v, %.0f%% leave)",
					lost.Load(), fitting.Load(), median, spread, gap, 100*leaving)
			}
		})
	})
}
