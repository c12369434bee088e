//go:build integration

package sick_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/pool"
)

// Each random day is played with the rule and without it. If all keys work again without the rule, they do
// so with it five minutes after the last fault, and the average key loses at most one minute more.
func TestFailingWork_RandomDays(t *testing.T) {
	t.Parallel()
	for _, seed := range harness.Seeds(1, 40) {
		t.Run(fmt.Sprint("Seed", seed), func(t *testing.T) {
			d := newDay(seed)
			var with, without dayResult
			t.Run("Play", func(t *testing.T) {
				t.Run("WithRule", func(t *testing.T) { with = d.play(t, false) })
				t.Run("WithoutRule", func(t *testing.T) { without = d.play(t, true) })
			})
			t.Logf("seed %d: with the rule %+v, without %+v, on %+v", seed, with, without, d)
			switch {
			case seed == 0 && with.Moves <= without.Moves:
				t.Error("the rule has moved nothing on the default day")
			case without.Down > 0:
				t.Log("keys stay down without the rule too")
			case with.Overfilled:
				t.Log("units of uneven size have overfilled a node, as they can after any move")
			case with.Down > 0:
				t.Errorf("%d keys are down five minutes after the last fault, and none without the rule", with.Down)
			case with.Lost > without.Lost+time.Minute:
				t.Errorf("the average key has lost %v, want at most a minute more than %v", with.Lost, without.Lost)
			}
		})
	}
}

// A day is a cluster and a series of incidents. The fields are exported for the log.
type day struct {
	Placement         workPlacement
	Workers, Keys     int
	Spare             int // connections beyond those of the busiest worker, or -1 for no limit
	Collapses         bool
	Cooldown, Timeout time.Duration
	Incidents         []incident
}

// An incident is a fault around one worker, in the middle of which the cluster may change.
type incident struct {
	Kind, Change    incidentKind
	Worker, Changed int
	Lasts, Pause    time.Duration
}

type incidentKind string

const (
	nothing      incidentKind = "-"
	oneNodeFails incidentKind = "node"
	twoNodesFail incidentKind = "two nodes"
	allNodesFail incidentKind = "outage"
	newRunsFail  incidentKind = "rotation"
	tenantsFail  incidentKind = "bad keys"
	nodeRestarts incidentKind = "restart"
	nodeCrashes  incidentKind = "crash"
	nodeIsAdded  incidentKind = "scale-out"
)

type dayResult struct {
	Lost       time.Duration // by the average key
	Down       int           // keys at the end
	Moves      int
	Overfilled bool
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func newDay(seed uint64) day {
	random := rand.New(rand.NewPCG(seed, 0))
	d := day{
		Placement: oneOf(random, allPlacements()...), Workers: oneOf(random, 3, 3, 4, 5),
		Spare: oneOf(random, -1, -1, 0, 1, 2), Collapses: random.IntN(3) == 0,
		Cooldown: oneOf[time.Duration](random, 0, 0, 0, 3, 10, 20) * time.Second,
		Timeout:  oneOf(random, 0, 0, 3*time.Second),
	}
	if d.Placement == perKeyClients || d.Placement == ownPartitions {
		d.Workers = oneOf(random, d.Workers, d.Workers, 2, 11)
	}
	d.Keys = d.Workers
	if d.Placement != ownShards {
		d.Keys += random.IntN(7 * d.Workers)
	}
	for range 1 + random.IntN(3) {
		d.Incidents = append(d.Incidents, incident{
			Kind:    oneOf(random, oneNodeFails, oneNodeFails, oneNodeFails, twoNodesFail, allNodesFail, newRunsFail, tenantsFail, nothing),
			Change:  oneOf(random, nothing, nothing, nothing, nodeRestarts, nodeCrashes, nodeIsAdded),
			Changed: random.IntN(d.Workers),
			Worker:  random.IntN(d.Workers),
			Lasts:   time.Duration(10+random.IntN(111)) * time.Second,
			Pause:   time.Duration(random.IntN(45)) * time.Second,
		})
	}
	return d
}

func (d day) play(t *testing.T, ignore bool) (result dayResult) {
	withWorkers(t, d.Placement, d.Workers, func(c *node.Config) { c.IgnoreFailingWork = ignore }, func(_ *testing.T, r *workRig) {
		r.keys, r.timeout = d.Keys, d.Timeout
		r.warmUp()
		limits := workLimits{collapses: d.Collapses, cooldown: d.Cooldown}
		if d.Spare >= 0 {
			limits.capacity = len(r.workingOn(r.busiest())) + d.Spare
		}
		r.setLimits(limits)
		pass := func(period time.Duration) {
			for range period / time.Second {
				time.Sleep(time.Second)
				result.Down = r.keys - len(r.workingOn(r.workers...))
				result.Lost += time.Duration(result.Down) * time.Second
			}
		}
		for _, x := range d.Incidents {
			pass(x.Pause)
			x.begin(r)
			pass(x.Lasts / 2)
			x.change(r)
			pass(x.Lasts / 2)
			r.setFault(brokenOn())
		}
		// Once all nodes are fit and all runs have lasted, nothing more can happen.
		for second, calm := 0, 0; second < 300 && calm < 45; second++ {
			pass(time.Second)
			calm++
			if result.Down > 0 || slices.ContainsFunc(r.Nodes(), func(n *node.Node) bool { return n.Unfit() != "" }) {
				calm = 0
			}
		}
		result.Moves, _ = r.takeCounts()
		result.Lost = (result.Lost / time.Duration(r.keys)).Round(time.Second)
		result.Overfilled = r.overfilled()
	})
	return result
}

func (x incident) begin(r *workRig) {
	i := r.workers[x.Worker]
	switch x.Kind {
	case oneNodeFails:
		r.inflict(brokenOn(i))
	case twoNodesFail:
		r.inflict(brokenOn(i, r.workers[(x.Worker+1)%len(r.workers)]))
	case allNodesFail:
		r.inflict(brokenEverywhere)
	case newRunsFail:
		r.setFault(brokenEverywhere)
		r.disconnect(brokenOn(i))
	case tenantsFail:
		r.inflict(badKeys("0", fmt.Sprint(x.Worker)))
	}
}

func (x incident) change(r *workRig) {
	i := r.workers[x.Changed]
	switch x.Change {
	case nodeRestarts:
		r.replace(i, 0, r.fault)
	case nodeCrashes:
		r.crash(i)
	case nodeIsAdded:
		r.addWorker()
	}
}

// overfilled reports whether a pool's partitions are spread evenly, and yet some worker has more keys than
// connections.
func (r *workRig) overfilled() bool {
	if r.placement != inPool || r.limits.capacity == 0 {
		return false
	}
	plan, err := pool.Describe(r.t.Context(), r.Node(0), "tenants")
	r.must(err)
	keys := map[string]int{}
	for k := range r.keys {
		keys[plan.For(fmt.Sprint(k)).Worker]++
	}
	even := !slices.ContainsFunc(plan.Workers, func(w pool.Worker) bool { return w.Assigned < len(plan.Partitions)/len(r.workers) })
	return even && slices.ContainsFunc(plan.Workers, func(w pool.Worker) bool { return keys[w.ID] > r.limits.capacity })
}
