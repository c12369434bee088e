package task

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
)

// A planSimulation stores the changes of a balance as a planner would.
type planSimulation struct {
	set      string
	balance  *balance
	runnable map[string]bool
	stored   map[string]storedAssignment
	revision node.Revision
}

func newPlanSimulation(set string, workers, keys int) *planSimulation {
	p := &planSimulation{set: set, runnable: map[string]bool{}, stored: map[string]storedAssignment{}}
	for i := range keys {
		p.runnable[fmt.Sprintf("key-%05d", i)] = true
	}
	p.setWorkers(workers)
	return p
}

func (p *planSimulation) setWorkers(count int) []reassignment {
	workers := map[string]registration{}
	for i := range count {
		workers[fmt.Sprint("worker-", i)] = registration{}
	}
	p.balance = newBalance(p.set, workers, nil)
	return p.settle(slices.Collect(maps.Keys(p.runnable))...)
}

// settle revises the plan until nothing changes, and returns all changes.
func (p *planSimulation) settle(keys ...string) (all []reassignment) {
	for len(keys) > 0 {
		for _, key := range keys {
			p.balance.update(key, p.runnable[key], p.stored[key])
		}
		keys = nil
		for _, c := range p.balance.revise() {
			p.store(c.key, c.next)
			if c.next.Holder == "" {
				delete(p.stored, c.key)
			}
			keys = append(keys, c.key)
			all = append(all, c)
		}
	}
	return all
}

func (p *planSimulation) store(key string, a taskstore.Assignment) {
	p.revision++
	p.stored[key] = p.stored[key].followedBy(a, p.revision, p.balance.workers)
}

func (p *planSimulation) toggle(key string) []reassignment {
	p.runnable[key] = !p.runnable[key]
	return p.settle(key)
}

// counts returns how many keys each worker has once all moves are complete.
func (p *planSimulation) counts() map[string]int {
	counts := map[string]int{}
	for id := range p.balance.workers {
		counts[id] = 0
	}
	for _, a := range p.stored {
		counts[cmp.Or(a.Next, a.Holder)]++
	}
	return counts
}

// After any changes of keys, claims and workers, the shares are even, and a new planner agrees.
func TestBalance_RandomChanges(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		p, workers := newPlanSimulation("tenants", 3, 20), 3
		for step := range 200 {
			key := fmt.Sprintf("key-%05d", random.IntN(40))
			switch a := p.stored[key]; {
			case step%10 == 0:
				if changes := p.setWorkers(workers); len(changes) > 0 {
					t.Fatalf("seed %d: a new planner changes %v", seed, changes)
				}
				workers = 1 + random.IntN(7)
				p.setWorkers(workers)
			case a.Next != "" && step%2 == 0:
				p.store(key, taskstore.Assignment{Holder: a.Next})
				p.settle(key)
			default:
				p.toggle(key)
			}
			counts := slices.Sorted(maps.Values(p.counts()))
			if len(counts) != workers || counts[workers-1]-counts[0] > 1 {
				t.Fatalf("seed %d: got the shares %v, want %d even shares", seed, counts, workers)
			}
			if _, assigned := p.stored[key]; assigned != p.runnable[key] {
				t.Fatalf("seed %d: %s has an assignment: got %v, want %v", seed, key, assigned, p.runnable[key])
			}
		}
	}
}

// Small sets with the same keys spread over all workers.
func TestBalance_SmallSets(t *testing.T) {
	total := map[string]int{}
	for i := range 3000 {
		for id, count := range newPlanSimulation(fmt.Sprint("set-", i), 6, 2).counts() {
			total[id] += count
		}
	}
	for id, count := range total {
		if count < 900 || count > 1100 {
			t.Errorf("%s: got %d of 6000 keys, want about 1000", id, count)
		}
	}
}

// A new worker gets only its share, from the whole range of names.
func TestBalance_NewWorker(t *testing.T) {
	changes, early := newPlanSimulation("tenants", 3, 400).setWorkers(4), 0
	for _, c := range changes {
		if c.key < "key-00200" {
			early++
		}
	}
	if len(changes) != 100 || early < 35 || early > 65 {
		t.Errorf("got %d moves, of which %d are from the first half, want 100 and about 50", len(changes), early)
	}
}

// An even plan whose ties were broken differently, as by an earlier release, stays as it is.
func TestBalance_KeepsEvenPlan(t *testing.T) {
	for keys := range 20 {
		p := newPlanSimulation("other", 6, keys)
		p.set = "tenants"
		if changes := p.setWorkers(6); len(changes) > 0 {
			t.Errorf("%d keys: got the changes %v, want none", keys, changes)
		}
	}
}

// toggleWorker adds or removes a worker, completes the resulting moves one by one, and counts them.
func (p *planSimulation) toggleWorker(id string, moves map[string]int) {
	workers, before := maps.Clone(p.balance.workers), maps.Clone(p.stored)
	if _, registered := workers[id]; registered {
		delete(workers, id)
	} else {
		workers[id] = registration{}
	}
	p.balance = newBalance(p.set, workers, nil)
	for _, c := range p.settle(slices.Collect(maps.Keys(p.runnable))...) {
		if next := p.stored[c.key].Next; next != "" {
			p.store(c.key, taskstore.Assignment{Holder: next})
			p.settle(c.key)
		}
	}
	for key, a := range p.stored {
		if a.Holder != before[key].Holder {
			moves[key]++
		}
	}
}

// No key moves more than twice, and restarts in place restore the plan, whatever the remainder.
func TestBalance_Rollout(t *testing.T) {
	for size := 9; size < 90; size++ {
		for _, surge := range []bool{false, true} {
			p, moves := newPlanSimulation("tenants", 9, size), map[string]int{}
			p.toggleWorker("worker-8", map[string]int{}) // A scale-in leaves displaced keys behind.
			before := maps.Clone(p.stored)
			for i := range 8 {
				old := fmt.Sprint("worker-", i)
				if surge {
					p.toggleWorker("new "+old, moves)
				} else {
					p.toggleWorker(old, moves)
				}
				p.toggleWorker(old, moves)
			}
			for key, a := range p.stored {
				if moves[key] > 2 || !surge && a.Holder != before[key].Holder {
					t.Fatalf("%d keys, surge %v: got %s from %s to %s in %d moves, want at most 2 and a return after restarts",
						size, surge, key, before[key].Holder, a.Holder, moves[key])
				}
			}
		}
	}
}

// The keys that a scale-in has displaced cause no further moves when other keys are deleted.
func TestBalance_DeletionsAfterScaleIn(t *testing.T) {
	for size := 12; size < 40; size++ {
		p := newPlanSimulation("tenants", 4, size)
		p.toggleWorker("worker-3", map[string]int{})
		for _, key := range slices.Sorted(maps.Keys(p.runnable))[:size/3] {
			if changes := p.toggle(key); len(changes) > 2 {
				t.Fatalf("%d keys: got the changes %v, want the deletion of %s and at most one move", size, changes, key)
			}
		}
	}
}
