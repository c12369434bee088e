package assign

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func equalWorkers(n, zones int) []Worker {
	workers := make([]Worker, n)
	for i := range workers {
		workers[i] = Worker{ID: fmt.Sprintf("w%04d", i), Zone: fmt.Sprint(i % zones), Weight: 1}
	}
	return workers
}

// replan applies the plan to the input's table, and returns the moves.
func replan(in *Input) []Move {
	moves := Plan(*in)
	for _, m := range moves {
		in.Table[m.Partition] = m.Slot
	}
	return moves
}

// settle plans until nothing moves, and returns the number of moves.
func settle(t *testing.T, in *Input) (moves int) {
	t.Helper()
	for range 10 {
		n := len(replan(in))
		if n == 0 {
			return moves
		}
		moves += n
	}
	t.Fatal("the plan still changes after 10 rounds")
	return 0
}

func counts(t Table) map[string]int {
	n := map[string]int{}
	for _, slot := range t {
		n[slot.Worker]++
	}
	return n
}

// busiestOverMean is for workers of equal weight.
func busiestOverMean(in Input) float64 {
	loads, total, most := map[string]float64{}, 0.0, 0.0
	for p, slot := range in.Table {
		loads[slot.Worker] += in.Loads[p]
		total, most = total+in.Loads[p], max(most, loads[slot.Worker])
	}
	return most / (total / float64(len(in.Workers)))
}

// skewed returns loads that fall with the rank to the given power, in random order.
func skewed(rng *rand.Rand, n int, power float64) []float64 {
	loads := make([]float64, n)
	for rank, p := range rng.Perm(n) {
		loads[p] = 1e4 / math.Pow(float64(rank+1), power)
	}
	return loads
}

// Whatever the table and the workers, one plan respects the caps, wastes no room, gives uncapped
// workers and zones their share within one, and is final.
func TestPlan_Counts(t *testing.T) {
	for seed := range uint64(500) {
		rng := rand.New(rand.NewPCG(seed, 0))
		in := Input{Table: make(Table, 1+rng.IntN(200)), Workers: equalWorkers(1+rng.IntN(12), 1+rng.IntN(4))}
		capped, weight, room := seed%2 == 0, 0, 0
		for i := range in.Workers {
			w := &in.Workers[i]
			w.Weight = 1 + rng.IntN(4)
			if capped {
				w.Max = 1 + rng.IntN(40)
			}
			weight, room = weight+w.Weight, room+w.Max
		}
		for p := range in.Table {
			in.Table[p].Worker = fmt.Sprintf("w%04d", rng.IntN(14))
		}
		replan(&in)
		got, zoneError := counts(in.Table), map[string]float64{}
		for _, w := range in.Workers {
			off := float64(got[w.ID]) - float64(len(in.Table)*w.Weight)/float64(weight)
			zoneError[w.Zone] += off
			if capped && got[w.ID] > w.Max || !capped && math.Abs(off) >= 1 {
				t.Errorf("seed %d: %+v has %d of %d partitions", seed, w, got[w.ID], len(in.Table))
			}
		}
		for zone, off := range zoneError {
			if !capped && math.Abs(off) > 0.999 {
				t.Errorf("seed %d: zone %s is %.2f from its share", seed, zone, off)
			}
		}
		if want := max(len(in.Table)-room, 0); capped && got[""] != want || !capped && got[""] != 0 {
			t.Errorf("seed %d: %d of %d partitions have no worker, with room for %d", seed, got[""], len(in.Table), room)
		}
		if again := Plan(in); len(again) != 0 {
			t.Errorf("seed %d: a second plan moves %v", seed, again)
		}
	}
}

// A join moves only the newcomer's share, and a departure only the partitions of that worker.
func TestPlan_FewestMoves(t *testing.T) {
	all := equalWorkers(30, 1)
	in := Input{Table: make(Table, 4096), Workers: all[:1]}
	replan(&in)
	for n := 2; n <= len(all); n++ {
		in.Workers = all[:n]
		if got, want := len(replan(&in)), 4096/n; got != want {
			t.Errorf("worker %d joins: got %d moves, want %d", n, got, want)
		}
	}
	for n := 1; n < len(all); n++ {
		in.Workers = all[n:]
		if want, got := counts(in.Table)[all[n-1].ID], len(replan(&in)); got != want {
			t.Errorf("worker %d fails: got %d moves, want %d", n, got, want)
		}
	}
}

// Each move carries its reason, a partition stays in its zone if it can, and the partitions of a
// restarting worker stay where they are.
func TestPlan_Reasons(t *testing.T) {
	table := func(workers ...string) (t Table) {
		for _, w := range workers {
			t = append(t, Slot{Worker: w})
		}
		return t
	}
	a, b := Worker{ID: "a", Zone: "x", Weight: 1}, Worker{ID: "b", Zone: "y", Weight: 1}
	for name, c := range map[string]struct {
		in   Input
		want []Move
	}{
		"Placed":    {Input{Table: table(""), Workers: []Worker{a}}, []Move{{0, Slot{"a", Placed}}}},
		"Failed":    {Input{Table: table("z"), Workers: []Worker{a}}, []Move{{0, Slot{"a", Failed}}}},
		"NoWorkers": {Input{Table: table("z", "")}, []Move{{0, Slot{"", NoRoom}}}},
		"Count":     {Input{Table: table("a", "a"), Workers: []Worker{a, b}}, []Move{{1, Slot{"b", Count}}}},
		"Repair":    {Input{Table: table("a", "a"), Workers: []Worker{a, b}, OnlyRepair: true}, nil},
		"OverCap": {
			Input{Table: table("c", "c"), Workers: []Worker{a, {ID: "c", Weight: 1, Max: 1}}},
			[]Move{{1, Slot{"a", OverCap}}},
		},
		"LeftWithinZone": {
			Input{Table: table("c", "d"), Workers: []Worker{a, b, {ID: "c", Zone: "y", Weight: 1, State: Leaving}, {ID: "d", Zone: "x", Weight: 1, State: Leaving}}},
			[]Move{{0, Slot{"b", Left}}, {1, Slot{"a", Left}}},
		},
		"Restarting": {
			Input{Table: table("c", "c", "z"), Workers: []Worker{a, {ID: "c", Weight: 1, State: Restarting}}},
			[]Move{{2, Slot{"a", Failed}}},
		},
		"Load": {
			Input{Table: table("a", "a", "b", "b"), Workers: []Worker{a, b}, Loads: []float64{10, 8, 1, 1}, DeadBand: 0.1},
			[]Move{{1, Slot{"b", Load}}},
		},
		"WithinDeadBand": {
			Input{Table: table("a", "a", "b", "b"), Workers: []Worker{a, b}, Loads: []float64{10, 1, 4, 5}, DeadBand: 0.15}, nil,
		},
		"NotWorthThePrice": {
			Input{Table: table("a", "a", "b", "b"), Workers: []Worker{a, b}, Loads: []float64{10, 8, 1, 1}, Price: 9}, nil,
		},
	} {
		if diff := cmp.Diff(c.want, Plan(c.in)); diff != "" {
			t.Errorf("%s: (-want +got)\n%s", name, diff)
		}
	}
}

// Skewed load ends within the dead band after few moves, and noise within the band moves little.
func TestPlan_Load(t *testing.T) {
	for seed := range uint64(10) {
		rng := rand.New(rand.NewPCG(seed, 0))
		in := Input{Table: make(Table, 4096), Workers: equalWorkers(24, 3), DeadBand: 0.15, Price: 0.5}
		replan(&in)
		loads := skewed(rng, 4096, 0.75)
		in.Loads = slices.Clone(loads)
		before := busiestOverMean(in)
		if moves, after := settle(t, &in), busiestOverMean(in); before < 1.4 || after > 1.151 || moves > 400 {
			t.Errorf("seed %d: busiest/mean went from %.2f to %.2f in %d moves, want at most 1.15 and 400", seed, before, after, moves)
		}
		moves := 0
		for range 20 {
			for p, load := range loads {
				in.Loads[p] = load * (0.97 + 0.06*rng.Float64())
			}
			moves += len(replan(&in))
		}
		if moves > 100 {
			t.Errorf("seed %d: 20 rounds of noise made %d moves, want at most 100", seed, moves)
		}
		// Without load, the counts become even again.
		clear(in.Loads)
		replan(&in)
		for worker, n := range counts(in.Table) {
			if n != 170 && n != 171 {
				t.Errorf("seed %d: idle worker %s has %d partitions, want 170 or 171", seed, worker, n)
			}
		}
	}
}

// A partition that is busier than a worker's share gets a worker to itself, and is not passed around.
func TestPlan_HotPartition(t *testing.T) {
	in := Input{Table: make(Table, 64), Workers: equalWorkers(4, 1), DeadBand: 0.15, Price: 0.5}
	replan(&in)
	in.Loads = slices.Repeat([]float64{1}, 64)
	in.Loads[7] = 100
	settle(t, &in)
	if got := counts(in.Table)[in.Table[7].Worker]; got != 1 {
		t.Errorf("the hot partition's worker has %d partitions, want 1", got)
	}
}

// With any weights, caps and loads, planning ends, keeps the caps and ignores the workers' order.
func TestPlan_Settles(t *testing.T) {
	for seed := range uint64(500) {
		rng := rand.New(rand.NewPCG(seed, 1))
		size := 1 + rng.IntN(100)
		in := Input{Table: make(Table, size), Workers: equalWorkers(1+rng.IntN(8), 2), DeadBand: rng.Float64() / 4}
		for i := range in.Workers {
			in.Workers[i].Weight, in.Workers[i].Max = 1+rng.IntN(4), rng.IntN(2)*rng.IntN(30)
		}
		replan(&in)
		in.Loads = skewed(rng, size, 2*rng.Float64())
		want := Plan(in)
		slices.Reverse(in.Workers)
		if !slices.Equal(Plan(in), want) {
			t.Errorf("seed %d: the order of the workers changes the plan", seed)
		}
		settle(t, &in)
		for _, w := range in.Workers {
			if got := counts(in.Table)[w.ID]; w.Max > 0 && got > w.Max {
				t.Errorf("seed %d: %+v has %d partitions", seed, w, got)
			}
		}
	}
}

// A later tier keeps only what the earlier tiers have no room for, and nothing else moves.
func TestPlan_Tiers(t *testing.T) {
	for name, c := range map[string]struct {
		tiers, caps, want [3]int
		moves             int
	}{
		"Room":           {[3]int{1, 0, 0}, [3]int{}, [3]int{0, 6, 6}, 4},
		"SomeRoom":       {[3]int{1, 0, 0}, [3]int{0, 4, 5}, [3]int{3, 4, 5}, 1},
		"NoRoom":         {[3]int{1, 0, 0}, [3]int{0, 4, 4}, [3]int{4, 4, 4}, 0},
		"Overflow":       {[3]int{1, 0, 0}, [3]int{0, 2, 4}, [3]int{6, 2, 4}, 2},
		"AllAlike":       {[3]int{1, 1, 1}, [3]int{}, [3]int{4, 4, 4}, 0},
		"LastTierFirst":  {[3]int{2, 1, 0}, [3]int{0, 0, 6}, [3]int{0, 6, 6}, 4},
		"LaterTierStays": {[3]int{1, 1, 0}, [3]int{0, 0, 7}, [3]int{4, 1, 7}, 3},
	} {
		in := Input{Table: make(Table, 12), Workers: equalWorkers(3, 1)}
		settle(t, &in)
		for i := range in.Workers {
			in.Workers[i].Tier, in.Workers[i].Max = c.tiers[i], c.caps[i]
		}
		moves, got := settle(t, &in), [3]int{}
		for i, w := range in.Workers {
			got[i] = counts(in.Table)[w.ID]
		}
		if got != c.want || moves != c.moves {
			t.Errorf("%s: got %v after %d moves, want %v after %d", name, got, moves, c.want, c.moves)
		}
	}
}
