//go:build integration

package pool

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/nodetest"
)

// A move in a large cluster takes few requests although the answers are suddenly late. Workers that
// searched for relays would multiply the requests that the nodes with replicas pass on.
func TestOwn_SlowMoveRequests(t *testing.T) {
	t.Parallel()
	// One cluster needs 2.5 requests on average, and rarely 3.6. Searching workers need 3.9.
	mean := (requestsPerSlowMove(t) + requestsPerSlowMove(t)) / 2
	if mean > 3.3 {
		t.Errorf("the nodes with replicas sent %.1f requests for each move, want at most 3.3", mean)
	}
}

func requestsPerSlowMove(t *testing.T) (requests float64) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		const replicas, workers, joiners, share = 3, 48, 12, 6
		const size, moves = workers * share, joiners * share
		c := nodetest.New(t, replicas+workers, &nodetest.Options{Shards: 4, NoReplicas: workers})
		c.AwaitReady()
		f := &fleet{Cluster: c, t: t, running: map[*Partition]int{}}
		for i := joiners; i < workers; i++ {
			f.work(replicas+i, size, nil, nil)
		}
		f.awaitCounts(size, slices.Repeat([]int{size / (workers - joiners)}, workers-joiners)...)
		time.Sleep(3 * time.Second)
		passedOn := func() (sum uint64) {
			for i := range replicas {
				sum += f.Node(i).Stats().RequestsSent
			}
			return sum
		}
		before := passedOn()
		for i := range joiners {
			f.work(replicas+i, size, nil, nil)
		}
		defer c.Heal()
		for i := range workers {
			for k := range replicas {
				c.Delay(replicas+i, k, 230*time.Millisecond, 0)
			}
		}
		f.awaitCounts(size, slices.Repeat([]int{share}, workers)...)
		requests = float64(passedOn()-before) / moves
	})
	return requests
}
