package assign

import (
	"math/rand/v2"
	"testing"
)

// A worker gets a partition that it cannot run only if no other worker has room, and all else is balanced as usual.
func TestPlan_Blocked(t *testing.T) {
	for name, c := range map[string]struct {
		workers     []Worker // a, b and so on
		table, want string   // the worker of each partition; x is gone
	}{
		"Leaves":          {[]Worker{{Blocked: UnitsOf(0)}, {}}, "aabb", "babb"},
		"DoesNotReturn":   {[]Worker{{Blocked: UnitsOf(0, 1)}, {}}, "bb", "bb"},
		"GetsOthers":      {[]Worker{{Blocked: UnitsOf(3)}, {}}, "bbbb", "baab"},
		"GetsNoOrphan":    {[]Worker{{Blocked: UnitsOf(0)}, {}}, "xb", "bb"},
		"NoOtherRoom":     {[]Worker{{Blocked: UnitsOf(0)}, {Max: 1}}, "ab", "ab"},
		"AllAreBlocked":   {[]Worker{{Blocked: UnitsOf(0)}, {Blocked: UnitsOf(0)}}, "ab", "ab"},
		"EachHasItsOwn":   {[]Worker{{Blocked: UnitsOf(0)}, {Blocked: UnitsOf(1)}}, "ab", "ba"},
		"UnfitIsBetter":   {[]Worker{{Blocked: UnitsOf(0)}, {Tier: TierUnfit}}, "aa", "ba"},
		"FitIsBest":       {[]Worker{{Blocked: UnitsOf(0)}, {Tier: TierUnfit}, {}}, "ac", "cc"},
		"NotToADrainNode": {[]Worker{{Blocked: UnitsOf(0)}, {Tier: TierDraining}}, "aa", "aa"},
	} {
		in := Input{Workers: c.workers}
		for i := range in.Workers {
			in.Workers[i].ID = string(rune('a' + i))
			in.Workers[i].Weight = 1
		}
		for _, id := range c.table {
			in.Table = append(in.Table, Slot{Worker: string(id)})
		}
		got := []byte(c.table)
		for _, m := range Plan(in) {
			copy(got[m.Partition:], m.Worker)
		}
		if string(got) != c.want {
			t.Errorf("%s: got the table %s from %s, want %s", name, got, c.table, c.want)
		}
	}
}

// The balancing and the blocked partitions do not undo each other's moves for ever.
func TestPlan_BlockedComesToRest(t *testing.T) {
	for seed := range uint64(3000) {
		r := rand.New(rand.NewPCG(seed, 0))
		in := Input{Table: make(Table, 1+r.IntN(20)), DeadBand: 0.1}
		pick := func() uint64 { return r.Uint64N(uint64(len(in.Table))) }
		for i := range 2 + r.IntN(4) {
			w := Worker{ID: string(rune('a' + i)), Zone: string(rune('y' + r.IntN(2))), Weight: 1 + r.IntN(2), Max: r.IntN(2) * r.IntN(8)}
			for range r.IntN(4) {
				w.Blocked += UnitsOf(pick())
			}
			in.Workers = append(in.Workers, w)
		}
		for i := range in.Table {
			in.Table[i].Worker = in.Workers[r.IntN(len(in.Workers))].ID
			if seed%2 == 0 {
				in.Loads = append(in.Loads, r.Float64())
			}
		}
		for plans := 0; len(Plan(in)) > 0; plans++ {
			if plans == 30 {
				t.Fatalf("seed %d: got the moves %v after %d plans for %+v", seed, Plan(in), plans, in)
			}
			for _, m := range Plan(in) {
				in.Table[m.Partition] = m.Slot
			}
		}
	}
}
