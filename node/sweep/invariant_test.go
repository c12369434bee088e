//go:build integration

package sweep_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/internal/upper/loops"
	"github.com/oarlock/oarlock/node/internal/upper/loops/looppb"
	"github.com/oarlock/oarlock/node/sweep"
)

// An auditor checks each stored position against the calls that have succeeded, and the keys that were reported.
type auditor struct {
	*fleet
	watch    sync.Mutex // guards nodes and reported
	nodes    map[*node.Node]bool
	reported map[string]time.Time // when each key was last seen as failing
	checked  map[string]int64     // the finished round of each record
	finishes int
}

func (a *auditor) follow(n *node.Node) {
	a.watch.Lock()
	defer a.watch.Unlock()
	a.nodes[n] = true
}

func (a *auditor) noteReports() {
	a.watch.Lock()
	defer a.watch.Unlock()
	for n := range a.nodes {
		keys, _ := bridge.Of(n).Runtime.Failures.FailingKeys(base.WorkLoop, a.Name, 0)
		for _, key := range keys {
			a.reported[key] = time.Now()
		}
	}
}

func (a *auditor) wasReported(key string, since time.Time) bool {
	a.watch.Lock()
	defer a.watch.Unlock()
	return !a.reported[key].Before(since)
}

// audit reads the positions through a node that stays up.
func (a *auditor) audit(ctx context.Context, n *node.Node) {
	size := max(a.partitions, a.shards)
	for index := range size {
		id := loops.ID{Loop: a.Name, Size: size, Index: index}
		if a.partitions > 0 {
			id.Pool = "customers"
		}
		record, err := n.ShardAt(index%a.shards+1).Stale(time.Hour).Get(ctx, id.Key())
		var p looppb.Position
		if err != nil || p.UnmarshalVT(record.Value) != nil || p.Finished <= a.checked[id.Key()] {
			continue
		}
		a.checked[id.Key()] = p.Finished
		a.finishes++
		a.noteReports()
		round := loops.Time(p.Finished)
		for _, key := range a.keys {
			if node.ShardOf(key, size)-1 == index && !a.hasSucceeded(key, round) && !a.wasReported(key, round) {
				a.t.Errorf("the round of %v has finished, but %s has neither succeeded nor been reported", round, key)
			}
		}
	}
}

// hasSucceeded accepts a later round, because a round that has overtaken a key is not made up.
func (a *auditor) hasSucceeded(key string, round time.Time) (found bool) {
	a.locked(func() {
		for _, s := range a.served[key] {
			found = found || !s.round.Before(round)
		}
	})
	return found
}

// randomFault returns an outage, a broken node, bad keys, slow keys, or no fault.
func randomFault(r *rand.Rand) (name string, _ fault) {
	suffix := fmt.Sprint(r.IntN(10))
	first := customer(r.IntN(400))
	last := customer(r.IntN(400))
	broken := r.IntN(3)
	selectors := []selector{
		everything, allWork,
		func(_ int, key string) bool { return key == "" },
		func(i int, _ string) bool { return i == broken },
		func(_ int, key string) bool { return strings.HasSuffix(key, suffix) },
		func(_ int, key string) bool { return key >= min(first, last) && key <= max(first, last) },
		func(int, string) bool { return rand.N(4) == 0 },
		func(int, string) bool { return false },
	}
	slow := func(selected selector) fault {
		return func(ctx context.Context, i int, key string) error {
			if selected(i, key) {
				syncx.Sleep(ctx, rand.N(3*time.Second))
			}
			return nil
		}
	}
	kinds := []func(selector) fault{failing, hanging, panicking, slow}
	kind, selected := r.IntN(len(kinds)), r.IntN(len(selectors))
	return fmt.Sprintf("kind %d for selector %d", kind, selected), kinds[kind](selectors[selected])
}

// No round finishes before each listed key has succeeded or is reported as failing, through random outages,
// crashes, restarts, bad keys and slow keys. Afterwards, the latest round serves all keys.
func TestLoop_Invariant(t *testing.T) {
	overloaded := []uint64{204, 306} // With these seeds, the rounds follow each other without a pause.
	for _, seed := range append(harness.Seeds(8, 100), overloaded...) {
		r := rand.New(rand.NewPCG(seed, 0))
		s := setting{shards: 3, customers: 400, paged: r.IntN(2) == 0, partitions: 6 * r.IntN(2), work: time.Duration(10+r.IntN(600)) * time.Millisecond}
		s.Loop = sweep.Loop{Every: []time.Duration{5 * time.Second, time.Minute, day}[seed%3], Timeout: 2 * time.Second, Concurrency: 2 + r.IntN(8)}
		t.Run(fmt.Sprint("Seed", seed), func(t *testing.T) {
			withFleet(t, s, func(t *testing.T, f *fleet) { playFaults(t, f, r) })
		})
	}
}

func playFaults(t *testing.T, f *fleet, r *rand.Rand) {
	a := &auditor{fleet: f, nodes: map[*node.Node]bool{}, reported: map[string]time.Time{}, checked: map[string]int64{}}
	for _, n := range f.Nodes() {
		a.follow(n)
	}
	ctx, stop := context.WithCancel(t.Context())
	var auditing sync.WaitGroup
	reader := f.Node(0)
	auditing.Go(func() { // Stops with ctx.
		for syncx.Sleep(ctx, 500*time.Millisecond) {
			a.audit(ctx, reader)
		}
	})
	auditing.Go(func() { // Stops with ctx.
		for syncx.Sleep(ctx, 100*time.Millisecond) {
			a.noteReports()
		}
	})
	defer auditing.Wait()
	defer stop()

	for range 8 {
		name, next := randomFault(r)
		f.setFault(next)
		time.Sleep(time.Duration(r.IntN(30_000)) * time.Millisecond)
		i, event := 1+r.IntN(2), r.IntN(3)
		t.Logf("%v: %s, then event %d on node %d", time.Now().Format(time.TimeOnly), name, event, i)
		switch event {
		case 0:
			f.restart(i, next, 0)
		case 1:
			f.kill(i)
			time.Sleep(time.Duration(r.IntN(10)) * time.Second)
			f.Restart(i)
			f.start(i)
		}
		a.follow(f.Node(i))
		time.Sleep(5 * time.Second)
	}
	f.setFault(nil)
	round := time.Now().Truncate(f.Every)
	const limit = 8 * time.Minute
	took := within(limit, func() bool {
		got := f.summary()
		return !got.Finished.Before(round) && got.Failing == 0
	})
	for _, key := range f.keys {
		if took == limit || !a.hasSucceeded(key, round) {
			t.Fatalf("%v after the faults: got %+v and %v for %s, want the round of %v", took, f.summary(), f.served[key], key, round)
		}
	}
	time.Sleep(time.Second)
	stop()
	auditing.Wait()
	if a.finishes == 0 {
		t.Error("no position was checked")
	}
}
