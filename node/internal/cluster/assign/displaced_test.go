package assign

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// A rollout replaces each worker in turn, and counts the moves of each partition.
type rollout struct {
	Input
	step  uint64
	moves []int
}

// settle stores every plan as a full step, which says the least about arrivals.
func (r *rollout) settle() {
	for {
		before := slices.Clone(r.Table)
		moves := replan(&r.Input)
		if len(moves) == 0 {
			return
		}
		r.step++
		r.Arrivals = r.Arrivals.After(before, FullStep(r.Table), r.step)
		for _, m := range moves {
			r.moves[m.Partition]++
		}
	}
}

func (r *rollout) add(w Worker) {
	r.Workers = append(r.Workers, w)
	r.settle()
}

func (r *rollout) remove(w Worker) {
	r.Workers = slices.DeleteFunc(r.Workers, func(x Worker) bool { return x.ID == w.ID })
	r.settle()
}

// newRollout begins after a scale-in, which has left displaced partitions behind.
func newRollout(in Input) *rollout {
	r := &rollout{Input: in, moves: make([]int, len(in.Table))}
	extra := Worker{ID: "extra", Zone: "0", Weight: 1}
	r.add(extra)
	r.remove(extra)
	clear(r.moves)
	return r
}

func (r *rollout) run(surge bool) {
	for _, old := range slices.Clone(r.Workers) {
		if surge {
			r.add(Worker{ID: "new " + old.ID, Zone: old.Zone, Weight: 1})
			r.remove(old)
		} else {
			r.remove(old)
			r.add(old)
		}
	}
}

// No partition moves more than twice, and restarts in place restore the table, whatever the remainder.
func TestPlan_Rollout(t *testing.T) {
	for size := 9; size < 150; size++ {
		for _, surge := range []bool{false, true} {
			r := newRollout(Input{Table: make(Table, size), Workers: equalWorkers(8, 1)})
			before := slices.Clone(r.Table)
			r.run(surge)
			if most := slices.Max(r.moves); most > 2 {
				t.Errorf("%d partitions, surge %v: got %d moves of one partition, want at most 2", size, surge, most)
			}
			if !surge && !slices.EqualFunc(before, r.Table, func(a, b Slot) bool { return a.Worker == b.Worker }) {
				t.Errorf("%d partitions: got other workers after the restarts, want the former workers", size)
			}
		}
	}
}

// Zones and loads take precedence, and may cost a few partitions further moves.
func TestPlan_RolloutWithZonesAndLoads(t *testing.T) {
	for size := 250; size < 260; size++ {
		for name, in := range map[string]Input{
			"zones": {Workers: equalWorkers(8, 3)},
			"loads": {Workers: equalWorkers(8, 1), Loads: skewed(rand.New(rand.NewPCG(1, 0)), size, 0.5), DeadBand: 0.2},
		} {
			in.Table = make(Table, size)
			r := newRollout(in)
			r.run(size%2 == 0)
			often := slices.DeleteFunc(r.moves, func(n int) bool { return n <= 2 })
			if len(often) > size/100 {
				t.Errorf("%s, %d partitions: got the moves %v, want at most 1%% above 2", name, size, often)
			}
		}
	}
}
