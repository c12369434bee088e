//go:build integration

package placement_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The only worker beside web nodes is evicted. The work does not wait for the probation of its replacement.
func TestLayout_OnlyWorkerIsReplaced(t *testing.T) {
	const worker, webs, shards = 0, 3, 3
	for name, tt := range map[string]struct{ webDisks, earlyFailure bool }{
		"Ephemeral":         {},
		"AfterEarlyFailure": {earlyFailure: true},
		"WebNodesWithDisks": {webDisks: true},
	} {
		t.Run(name, func(t *testing.T) {
			configure := func(i int, c *node.Config) { c.Ephemeral = !tt.webDisks || i == worker || i > webs }
			harness.Run(t, 1+webs, &nodetest.Options{Shards: shards, Config: configure}, func(t *testing.T, c *nodetest.Cluster) {
				s := &service{Cluster: c, t: t, shards: shards, running: harness.NewOwnCounter()}
				defer s.stopWork()
				s.own(worker)
				time.Sleep(130 * time.Second) // The web nodes pass even the long probation.
				if tt.earlyFailure {
					failing := s.Add(nil)
					time.Sleep(15 * time.Second)
					s.Kill(failing)
					time.Sleep(15 * time.Second)
				}
				var eviction sync.WaitGroup
				eviction.Go(func() { s.Shutdown(worker) }) // Stops with the node.
				time.Sleep(3 * time.Second)
				eviction.Wait()
				s.own(s.Add(nil))
				s.wantAllRunWithin(10 * time.Second)
			})
		})
	}
}

// The workers of the only working zone get equal shares, whichever of them has the system shard.
func TestLayout_WorkersOfOneZone(t *testing.T) {
	runLayout(t, layout{zones: "AAbc", shards: 2}, func(t *testing.T, s *service) {
		s.setOrder(0, 1, 2, 3)
		s.setOrder(1, 0, 2, 3)
		s.setOrder(2, 0, 2, 3)
		time.Sleep(45 * time.Second)
		if got, want := s.split(), []int{1, 1, 0, 0}; !slices.Equal(got, want) {
			t.Errorf("got the split %v, want %v", got, want)
		}
	})
}

// Equal nodes restart in turn, and call Own only after a warm-up. No replica is copied, as long as each shard
// keeps a node that counts as a worker.
func TestLayout_SlowWarmUp(t *testing.T) {
	const nodes, warmUp = 5, 45 * time.Second
	for name, interval := range map[string]time.Duration{"OneAtATime": time.Minute, "Overlapping": 10 * time.Second} {
		t.Run(name, func(t *testing.T) {
			runLayout(t, layout{zones: strings.Repeat("A", nodes), shards: 10}, func(t *testing.T, s *service) {
				time.Sleep(40 * time.Second)
				s.AwaitSettled()
				before := s.replicaNodes()
				for at := time.Duration(0); at < nodes*interval+warmUp; at += time.Second {
					for i := range nodes {
						switch at - time.Duration(i)*interval {
						case 0:
							s.Shutdown(i)
							s.Restart(i)
						case warmUp:
							s.own(i)
						}
					}
					time.Sleep(time.Second)
				}
				s.AwaitSettled()
				if after := s.replicaNodes(); !slices.Equal(after, before) {
					t.Errorf("the restarts moved replicas from %v to %v", before, after)
				}
			})
		})
	}
}

// Equal nodes restart in quick succession, so the first are idle while the last still count as workers. No node
// runs Own yet, so a copy would help no shard.
func TestLayout_AllNodesWarmUp(t *testing.T) {
	const nodes = 5
	runLayout(t, layout{zones: strings.Repeat("A", nodes), shards: 10}, func(t *testing.T, s *service) {
		time.Sleep(40 * time.Second)
		s.AwaitSettled()
		before := s.replicaNodes()
		for i := range nodes {
			s.Shutdown(i)
			s.Restart(i)
			time.Sleep(5 * time.Second)
		}
		time.Sleep(35 * time.Second)
		if after := s.replicaNodes(); !slices.Equal(after, before) {
			t.Errorf("the restarts moved replicas from %v to %v", before, after)
		}
	})
}

// replicaNodes describes the nodes of each shard's replicas, without their order.
func (s *service) replicaNodes() (all []string) {
	for shard := range s.shards + 1 {
		all = append(all, fmt.Sprint(slices.Sorted(slices.Values(s.Replicas(shard)))))
	}
	return all
}
