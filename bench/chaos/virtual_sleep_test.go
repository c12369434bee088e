//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/schedule"
	"github.com/oarlock/oarlock/bench/chaos/internal/workload"
	"github.com/oarlock/oarlock/node"
)

// fallAsleep is how long an idle shard needs to fall asleep, and then sleep for more than a lease.
const fallAsleep = 3 * time.Second

// sleepingOwner refuses the connections of an owner whose lease rests on roll calls alone.
func sleepingOwner(v *virtualCluster) {
	time.Sleep(fallAsleep)
	v.Reject(0, []int{1, 2})
	defer v.drift([]int{1, 2})()
	v.awaitSuccessor(0)
}

// sleepingMinority leaves a sleeping owner with one of its four followers, which keeps answering.
func sleepingMinority(v *virtualCluster) {
	time.Sleep(fallAsleep)
	v.Reject(0, []int{2, 3, 4})
	v.Reject(1, []int{2, 3, 4})
	v.awaitSuccessor(0)
}

// distantSleeper lets the answers to a roll call reach the owner long after the voters last heard
// from it.
func distantSleeper(v *virtualCluster) {
	const delay = 180 * time.Millisecond
	time.Sleep(fallAsleep)
	v.c.Delay(0, 1, delay, 0)
	v.c.Delay(0, 2, delay, 0)
	time.Sleep(time.Second)
	v.Drop([]int{0}, []int{1, 2})
	time.Sleep(delay)
	v.Reject(0, []int{1, 2})
	v.awaitSuccessor(0)
}

// deposedSleeper lets a sleeping owner call a voter that has elected another leader in the meantime.
// The owner's lease is still valid, and the owner does not hear from that leader.
func deposedSleeper(v *virtualCluster) {
	time.Sleep(fallAsleep)
	callDeposingVoter(v)
}

// deposedWriter is deposedSleeper for a shard that a write has woken.
func deposedWriter(v *virtualCluster) {
	time.Sleep(fallAsleep)
	_, _ = v.c.Node(0).ShardAt(1).Put(context.Background(), "wake", nil, nil) // Any outcome wakes the shard.
	time.Sleep(10 * time.Millisecond)
	callDeposingVoter(v)
}

func callDeposingVoter(v *virtualCluster) {
	term := v.c.Term(1, 0)
	v.Reject(0, []int{1, 2})
	v.awaitTermAfter(term, 1)
	v.awaitTermAfter(term, 2)
	time.Sleep(10 * time.Millisecond)
	// Of two voters with equal logs, the first in the shard map has become the leader.
	order := v.c.Node(1).Status().Shards[1].Replicas
	follower := 1
	if slices.Index(order, v.c.Node(1).ID()) < slices.Index(order, v.c.Node(2).ID()) {
		follower = 2
	}
	v.c.HealLink(0, follower)
	v.awaitSuccessor(0)
}

// Work goes on after a lasting fault that began while all shards slept. Like TestLasting, this test
// needs OARLOCK_SEEDS or OARLOCK_NIGHTLY.
func TestLasting_BeginsDuringSleep(t *testing.T) {
	first, last := seeds(t, 0, 4)
	for seed := first; seed <= last; seed++ {
		for i, f := range new(virtualCluster).lastingFaults(1) {
			t.Run(fmt.Sprint(f.Name, "/seed=", seed), func(t *testing.T) {
				t.Parallel()
				h := runLasting(t, 3, 3, seed, []func(*workload.Client){workload.Steady, readRecord}, func(s *schedule.Schedule, v *virtualCluster) {
					s.Lasting = &v.lastingFaults(1)[i]
					s.Lasting.Phases[0].Begin = v.firstDuringSleep(s.Lasting.Phases[0].Begin)
				})
				t.Log(strings.Join(summarizeLasting(h), "\n"))
				if t.Failed() || len(violations(h)) > 0 {
					explain(t, seed, h)
				}
			})
		}
	}
}

// readRecord gives each node an activity of its own, which the check of recovery needs.
func readRecord(c *workload.Client) {
	c.Loop("read", 100*time.Millisecond, func(ctx context.Context) bool {
		_, err := c.N.ShardAt(1).Get(ctx, "absent")
		return errors.Is(err, node.ErrNotFound)
	})
}

// firstDuringSleep wraps a fault, so that the workloads pause around its first injection.
func (v *virtualCluster) firstDuringSleep(inject func(int) error) func(int) error {
	injected := false
	return func(sick int) error {
		if injected {
			return inject(sick)
		}
		injected = true
		for i := range v.members {
			v.stopWorkloads(i)
		}
		v.c.Await("idle shards", func() bool {
			before := v.proposals()
			time.Sleep(2 * time.Second) // A shard sleeps after 1.6 s at the latest.
			return v.proposals() == before
		})
		err := inject(sick)
		time.Sleep(time.Second)
		for i := range v.members {
			if v.c.Node(i) != nil {
				v.runWorkloads(i)
			}
		}
		return err
	}
}

func (v *virtualCluster) proposals() (count uint64) {
	for _, n := range v.c.Nodes() {
		count += n.Stats().Proposals
	}
	return count
}
