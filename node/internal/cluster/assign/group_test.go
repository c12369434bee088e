package assign

import (
	"fmt"
	"maps"
	"slices"
	"testing"
)

// Grouping gives each worker few shards. It changes no worker's count or load, and no partition's zone.
func TestGroup(t *testing.T) {
	const partitions, shards = 1600, 16
	in := Input{Table: make(Table, partitions), Loads: make([]float64, partitions), ShardOf: func(p int) int { return p % shards }}
	in.Loads[7], in.Loads[8] = 5, 3
	zones := map[string]string{}
	for i := range 51 {
		w := Worker{ID: fmt.Sprint(i), Zone: fmt.Sprint(i % 3), Weight: 1}
		in.Workers, zones[w.ID] = append(in.Workers, w), w.Zone
	}
	totals := func(moves []Move) map[string][2]float64 {
		sums := map[string][2]float64{}
		for _, m := range moves {
			sums[m.Worker] = [2]float64{sums[m.Worker][0] + 1, sums[m.Worker][1] + in.Loads[m.Partition]}
		}
		return sums
	}
	planned := Plan(in)
	grouped := slices.Clone(planned)
	Group(in, grouped)
	if !maps.Equal(totals(planned), totals(grouped)) {
		t.Errorf("got counts and loads %v, want %v", totals(grouped), totals(planned))
	}
	sessions := map[string]bool{}
	for i, m := range grouped {
		sessions[fmt.Sprint(m.Worker, "/", m.Partition%shards)] = true
		if was := planned[i]; m.Partition != was.Partition || zones[m.Worker] != zones[was.Worker] {
			t.Fatalf("move %v became %v", was, m)
		}
	}
	if most := len(in.Workers) + 3*shards + 2; len(sessions) > most {
		t.Errorf("the workers need %d sessions, want at most %d", len(sessions), most)
	}
}
