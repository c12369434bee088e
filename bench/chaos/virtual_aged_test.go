//go:build integration

package main

import (
	"context"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/schedule"
	"github.com/oarlock/oarlock/bench/internal/aging"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Random faults violate no guarantee in an aged cluster. Its logs are compacted as in production, and
// one node has missed a part of them when the faults begin.
func TestAged(t *testing.T) {
	age := aging.Age{LogMiB: 2, Timers: 300, Departed: 2}
	if os.Getenv("OARLOCK_NIGHTLY") != "" {
		age = aging.Age{LogMiB: 8, Timers: 5000, Departed: 20}
	}
	first, last := seeds(t, 1, 100)
	for seed := first; seed <= last; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			checkHistory(t, seed, func(events *history.Log) {
				synctest.Test(t, func(t *testing.T) {
					v := newVirtualCluster(t, 4-int(seed%2), nodetest.Options{Shards: 1, Seed: seed}, events)
					v.age(age)
					s := v.schedule(seed)
					s.Faults = append(s.Faults, v.longAbsence())
					if err := s.Run(t.Context()); err != nil {
						t.Error(err)
					}
				})
			})
		})
	}
}

func (v *virtualCluster) age(a aging.Age) {
	v.c.AwaitReady()
	for k := range a.Departed {
		i := v.c.Add(func(c *node.Config) { c.NoReplicas = true })
		v.c.AwaitReady()
		if k%2 == 0 {
			v.c.Kill(i)
		} else {
			v.c.Shutdown(i)
		}
	}
	v.Kill(1)
	if err := a.Fill(v.t.Context(), v.c.Node(0), v.shards); err != nil {
		v.t.Fatal(err)
	}
}

// longAbsence kills a node, and writes so much that the node will be sent the state.
func (v *virtualCluster) longAbsence() schedule.Fault {
	return fault("long-absence", func(t schedule.Target) {
		v.Kill(t.Node)
		if running := v.c.Nodes(); len(running) > 0 {
			// With another fault, there may be no quorum until this function has returned.
			ctx, cancel := context.WithTimeout(v.t.Context(), 5*time.Second)
			defer cancel()
			_ = aging.Age{LogMiB: 3}.Fill(ctx, running[0], v.shards)
		}
	}, nil)
}
