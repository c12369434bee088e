//go:build integration

package harness

import (
	"context"
	"maps"
	"slices"
	"testing"
)

// putCounter counts the writes to each shard.
type putCounter struct {
	Server
	puts map[int]int
}

func (s putCounter) Put(_ context.Context, shard int, _ string, _ []byte) error {
	s.puts[shard]++
	return nil
}

// A client of put stays on its shard, while a client of put-random uses all shards of the load.
func TestLoad_Shards(t *testing.T) {
	for workload, want := range map[string][]int{Put: {2}, PutRandom: {1, 2, 3, 4}} {
		s := putCounter{puts: map[int]int{}}
		l := load{Workload: workload, Shards: 4, Count: 1000}
		if err := l.client(t.Context(), s, client{Shard: 2}, window{}, newHistogram()); err != nil {
			t.Fatal(err)
		}
		if got := slices.Sorted(maps.Keys(s.puts)); !slices.Equal(got, want) {
			t.Errorf("%s: got writes to the shards %v, want %v", workload, got, want)
		}
	}
}
