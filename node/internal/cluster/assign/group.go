package assign

import (
	"cmp"
	"slices"
)

// Group exchanges the workers of moves, so that each worker gets its new partitions from few shards.
// It then needs few sessions, and its requests share messages and log entries. Only partitions with
// equal loads are exchanged, and only within a zone, so every worker keeps its count and its load.
func Group(in Input, moves []Move) {
	shardOf := in.ShardOf
	if shardOf == nil {
		return
	}
	gives := map[string]bool{"": true} // These workers must not get their own partitions back.
	for _, m := range moves {
		gives[in.Table[m.Partition].Worker] = true
	}
	zones := map[string]string{}
	for _, w := range in.Workers {
		zones[w.ID] = w.Zone
		// A trial needs the very partition that it has asked for, and a blocked worker cannot run just any.
		if w.Restriction.Closed || w.Blocked != "" {
			gives[w.ID] = true
		}
	}
	type class struct {
		zone string
		load float64
	}
	classes := map[class][]*Move{}
	for i, m := range moves {
		c := class{zone: zones[m.Worker]}
		if m.Partition < len(in.Loads) {
			c.load = in.Loads[m.Partition]
		}
		if !gives[m.Worker] {
			classes[c] = append(classes[c], &moves[i])
		}
	}
	for _, equal := range classes {
		workers := make([]string, len(equal))
		for i, m := range equal {
			workers[i] = m.Worker
		}
		slices.Sort(workers)
		slices.SortFunc(equal, func(a, b *Move) int {
			return cmp.Or(shardOf(a.Partition)-shardOf(b.Partition), a.Partition-b.Partition)
		})
		for i, m := range equal {
			m.Worker = workers[i]
		}
	}
}
