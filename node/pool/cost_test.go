//go:build integration

package pool

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/nodetest"
)

// An idle worker's requests do not depend on the number of shards.
func TestOwn_IdleRequests(t *testing.T) {
	for _, shards := range []int{4, 16} {
		t.Run(fmt.Sprint(shards), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.New(t, 2, &nodetest.Options{Shards: shards, NoReplicas: 1})
				c.AwaitReady()
				f := &fleet{Cluster: c, t: t, running: map[*Partition]int{}}
				f.work(1, 32, nil, nil)
				f.awaitCounts(32, 32)
				time.Sleep(7 * time.Second)
				before := f.Node(1).Stats().RequestsSent
				time.Sleep(10 * time.Second)
				if got := float64(f.Node(1).Stats().RequestsSent-before) / 10; got > 1.2 {
					t.Errorf("got %.1f requests a second, want at most 1.2", got)
				}
			})
		})
	}
}

// Workers that join in quick succession get their partitions in one plan.
func TestOwn_JoinsShareOnePlan(t *testing.T) {
	withFleet(t, 1, 3, func(t *testing.T, f *fleet) {
		const size = 1500
		for i := 1; i <= 3; i++ {
			f.work(i, size, nil, nil)
			time.Sleep(40 * time.Millisecond)
		}
		f.awaitCounts(size, size/3, size/3, size/3)
		if got := f.withReason(ReasonPlaced); got != size {
			t.Errorf("%d partitions stayed with their first worker, want %d", got, size)
		}
	})
}

// Slots that ask during a read do not use its result, and share the next read.
func TestSharedRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, reads := syncx.NewSharedCall[int](), 0
		var slots sync.WaitGroup
		for _, want := range []int{1, 2, 2, 2} {
			slots.Go(func() {
				got, err := r.Do(t.Context(), func() (int, error) {
					reads++
					time.Sleep(time.Second)
					return reads, nil
				})
				if got != want || err != nil {
					t.Errorf("got read %d, %v; want read %d", got, err, want)
				}
			})
			synctest.Wait()
		}
		slots.Wait()
	})
}
