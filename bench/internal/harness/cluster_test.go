//go:build integration

package harness

import (
	"testing"
	"time"
)

// A load during which a shard moved does not count, and shards that never stay are an error.
func TestUnmoved(t *testing.T) {
	for _, moves := range []int{0, 2, mostMoves} {
		at := 0
		got, err := unmoved(func() ([]int, error) { return []int{at}, nil }, func(leader []int) (*tally, error) {
			at = min(at+1, moves)
			return &tally{Took: time.Duration(leader[0])}, nil
		})
		if (err != nil) != (moves == mostMoves) || err == nil && got.Took != time.Duration(moves) {
			t.Errorf("%d moves: got %+v, %v, want the load after the last one, or an error after %d", moves, got, err, mostMoves)
		}
	}
}
