//go:build integration

package pool

import (
	"slices"
	"testing"
)

// A large move takes few requests, and moves each partition once.
func TestOwn_LargeMoveRequests(t *testing.T) {
	withFleet(t, 1, largePool+1, func(t *testing.T, f *fleet) {
		const size, moves = 864, 864 / (largePool + 1)
		for i := 1; i <= largePool; i++ {
			f.work(i, size, nil, nil)
		}
		f.awaitCounts(size, slices.Repeat([]int{size / largePool}, largePool)...)
		requests := func() (sum uint64) {
			for i := 1; i <= largePool+1; i++ {
				sum += f.Node(i).Stats().RequestsSent
			}
			return sum
		}
		f.takeStarts()
		before := requests()
		f.work(largePool+1, size, nil, nil)
		took := f.awaitCounts(size, slices.Repeat([]int{moves}, largePool+1)...)
		if got, starts := float64(requests()-before)/moves, f.takeStarts(); got > 4 || starts != moves || took > courtesy {
			t.Errorf("got %d moves in %v with %.1f requests each, want %d with at most 4", starts, took, got, moves)
		}
	})
}
