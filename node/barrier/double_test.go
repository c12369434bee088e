package barrier_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/barrier"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A party is a call of Double whose function runs until the test sends to finish.
type party struct {
	call
	rank   chan int
	finish chan error
}

func join(t *testing.T, n *node.Node, parties int) party {
	p := party{rank: make(chan int, 1), finish: make(chan error, 1)}
	p.call = background(func() error {
		return barrier.Double(t.Context(), n, "d", parties, func(ctx context.Context, rank int) error {
			p.rank <- rank
			return until(ctx, p.finish)
		})
	})
	return p
}

// Nobody starts before all have arrived or leaves before all have finished. An extra caller waits
// for the next round, and a caller with another count is refused.
func TestDouble(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		a := join(t, c.Node(0), 2)
		join(t, c.Node(1), 3).want(t, node.ErrConflict)
		if len(a.rank) != 0 {
			t.Fatal("the first party started alone")
		}
		b, extra := join(t, c.Node(1), 2), join(t, c.Node(2), 2)
		if ra, rb := <-a.rank, <-b.rank; ra != 0 || rb != 1 || len(extra.rank) != 0 {
			t.Fatalf("got ranks %d and %d, and %d extra, want 0 and 1 only", ra, rb, len(extra.rank))
		}
		a.finish <- nil
		a.wantBlocked(t)
		b.finish <- nil
		a.want(t, nil)
		b.want(t, nil)

		failure := errors.New("bad input")
		d := join(t, c.Node(0), 2)
		d.finish <- failure
		d.want(t, failure)
		extra.want(t, barrier.ErrBroken)
		wantNoRecords(t, c.Node(0))
	})
}

// A death matters only between the start of a round and the end of that party's work.
func TestDouble_Deaths(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		victim := (c.AwaitOwner(1) + 1) % 3
		survivor := c.Node((victim + 1) % 3)
		kill := func(p party) {
			time.Sleep(100 * time.Millisecond)
			c.Kill(victim)
			if err := <-p.call; err == nil {
				t.Error("a killed party succeeded")
			}
			time.Sleep(8 * time.Second)
		}
		restart := func() {
			c.Restart(victim)
			c.AwaitReady()
		}

		kill(join(t, c.Node(victim), 2)) // before the round
		a := join(t, survivor, 2)
		a.wantBlocked(t)
		restart()

		kill(join(t, c.Node(victim), 2)) // during its work
		<-a.rank
		a.want(t, barrier.ErrBroken)
		restart()

		done, b := join(t, c.Node(victim), 2), join(t, survivor, 2)
		done.finish <- nil
		kill(done) // after its work
		b.finish <- nil
		b.want(t, nil)
		wantNoRecords(t, survivor)
	})
}

// Workers that reuse a name stay in step, round after round.
func TestDouble_Rounds(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		const workers, rounds = 6, 10
		var (
			wg    sync.WaitGroup
			ranks [rounds]atomic.Int64 // one bit for each rank that has run
		)
		for i := range workers {
			wg.Go(func() {
				for round := range rounds {
					err := barrier.Double(t.Context(), c.Node(i%3), "d", workers, func(_ context.Context, rank int) error {
						time.Sleep(time.Duration(rank) * time.Millisecond)
						ranks[round].Add(1 << rank)
						return nil
					})
					if got := ranks[round].Load(); err != nil || got != 1<<workers-1 {
						t.Errorf("round %d: got %v and ranks %b, want all ranks", round, err, got)
					}
				}
			})
		}
		wg.Wait()
	})
}
