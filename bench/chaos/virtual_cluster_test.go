//go:build integration

package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/schedule"
	"github.com/oarlock/oarlock/bench/chaos/internal/workload"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A virtualCluster runs the workloads on nodetest. It implements schedule.Cluster and
// schedule.Network.
type virtualCluster struct {
	t         *testing.T
	c         *nodetest.Cluster
	shards    int
	log       *history.Log
	only      []func(*workload.Client)
	holds     workload.Holds
	web       nodetest.Web
	epoch     time.Time
	members   []virtualMember
	processes uint32
	moves     int
	tasks     sync.WaitGroup
}

type virtualMember struct {
	client   *workload.Client // of its latest start
	web      *workload.Web    // of its latest start
	stop     func()           // ends the workloads at once; nil while they do not run
	stopping chan struct{}    // not nil during a graceful shutdown, and closed after it
	addr     string           // the address of the next start after a move
	replaces string           // its UUID before a wipe
}

// newVirtualCluster starts the nodes with the given workloads, or with all if none is given.
func newVirtualCluster(t *testing.T, nodes int, o nodetest.Options, log *history.Log, only ...func(*workload.Client)) *virtualCluster {
	v := &virtualCluster{t: t, shards: o.Shards, log: log, only: only, epoch: time.Now(), members: make([]virtualMember, nodes)}
	configure := o.Config
	o.Config = func(i int, c *node.Config) {
		if i >= nodes {
			return // a client without workloads
		}
		addr := fmt.Sprintf("node-%d:%d", i, 8000+v.processes)
		v.members[i].web = &workload.Web{Listener: v.web.Listen(addr), Dial: v.web.DialContext}
		if configure != nil {
			configure(i, c)
		}
		if v.c == nil {
			return // the first start
		}
		c.Bootstrap, c.Join = 0, nil
		for k := range nodes {
			c.Join = append(c.Join, v.c.Addr(k))
		}
	}
	v.c = nodetest.New(t, nodes, &o)
	for i := range nodes {
		v.runWorkloads(i)
	}
	t.Cleanup(func() {
		for i := range nodes {
			v.stopWorkloads(i)
		}
		v.tasks.Wait()
	})
	return v
}

func (v *virtualCluster) now() time.Duration { return time.Since(v.epoch) }

func (v *virtualCluster) runWorkloads(i int) {
	var dead atomic.Bool // a dead process records nothing, although its goroutines still run
	v.processes++
	c := &workload.Client{
		Recorder: &history.Recorder{Node: i, Process: v.processes, Now: v.now, Emit: func(e history.Event) {
			if !dead.Load() {
				v.log.Add(e)
			}
		}},
		Holds: &v.holds, Only: v.only, Web: v.members[i].web,
		N: v.c.Node(i), Shards: v.shards, Load: virtualLoad, Replaces: v.members[i].replaces,
		Term: func(shard int) uint64 { return v.c.Term(shard, i) },
	}
	ctx, cancel := context.WithCancel(context.Background())
	v.members[i].client = c
	v.members[i].stop = func() { dead.Store(true); cancel() }
	v.tasks.Go(func() { c.Run(ctx) }) // stops with ctx
}

func (v *virtualCluster) stopWorkloads(i int) {
	if m := &v.members[i]; m.stop != nil {
		m.stop()
		m.stop = nil
	}
}

func (v *virtualCluster) Start(i int) error {
	m := &v.members[i]
	if m.stopping != nil {
		<-m.stopping
		m.stopping = nil
	}
	if n := v.c.Node(i); n != nil {
		select {
		case <-n.Done(): // nodetest reports a failure that no fault explains
			v.crash(i, false)
		default:
			return nil
		}
	}
	if m.addr != "" {
		v.c.RestartAt(i, m.addr)
		m.addr = ""
	} else if err := v.c.TryRestart(i); err != nil {
		return err
	}
	v.runWorkloads(i)
	return nil
}

func (v *virtualCluster) Kill(i int) {
	v.members[i].replaces = ""
	v.crash(i, false)
}

// crash ends the process of node i. A power loss also discards unsynced writes and reboots.
func (v *virtualCluster) crash(i int, powerLoss bool) {
	if v.c.Node(i) == nil {
		return
	}
	v.c.Disk(i).LoseUnsynced(powerLoss)
	v.c.Kill(i)
	v.stopWorkloads(i)
	if powerLoss {
		v.c.Reboot(i)
	}
}

func (v *virtualCluster) Shutdown(i int) {
	n, done := v.c.Node(i), make(chan struct{})
	v.members[i].stopping, v.members[i].replaces = done, ""
	v.tasks.Go(func() { // stops with the timeout
		defer close(done)
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		_ = n.Shutdown(ctx) // an error is expected during a partition
	})
}

func (v *virtualCluster) Pause(i int, on bool) {
	if on {
		v.c.Pause(i)
	} else {
		v.c.Resume(i)
	}
}

func (v *virtualCluster) Wipe(i int) error {
	v.members[i].replaces = v.log.NodeID(i)
	v.c.Wipe(i)
	return nil
}

func (v *virtualCluster) Move(i int) error {
	v.moves++
	v.members[i].addr = fmt.Sprintf("127.1.%d.%d:7400", i, v.moves)
	return nil
}

func (v *virtualCluster) Drop(from, to []int) error {
	for _, i := range from {
		for _, k := range to {
			v.c.PartitionOneWay(i, k)
		}
	}
	return nil
}

func (v *virtualCluster) Reject(i int, peers []int) error {
	for _, k := range peers {
		v.c.Reject(i, k)
	}
	return nil
}

func (v *virtualCluster) Heal() error {
	v.c.Heal()
	return nil
}

// faults returns the faults of the real lab, and those that only nodetest can inject.
func (v *virtualCluster) faults() []schedule.Fault {
	all := append(schedule.ProcessFaults(v), schedule.NetworkFaults(v)...)
	all = append(all, schedule.DiskFaults(func(i int, on bool) error { v.c.Disk(i).Full(on); return nil })...)
	var drifting func() // stops the drift
	return append(all,
		fault("power-loss", func(t schedule.Target) { v.crash(t.Node, true) }, nil),
		schedule.Fault{Name: "power-loss-all", Alone: true, Inject: func(t schedule.Target) (string, error) {
			for _, i := range t.All() {
				v.crash(i, true)
			}
			return history.AllNodes, nil
		}},
		fault("stalled-disk", func(t schedule.Target) { v.c.Disk(t.Node).Stall() }, func(i int) { v.c.Disk(i).Resume() }),
		fault("bad-links", func(t schedule.Target) {
			for _, k := range t.Others {
				v.c.Loss(t.Node, k, 0.1)
				v.c.Delay(t.Node, k, 20*time.Millisecond, 200*time.Millisecond)
			}
		}, func(int) { v.c.Heal() }),
		// Within the permitted 1 %, the clocks of all others run faster than a partitioned holder's.
		fault("clock-drift", func(t schedule.Target) {
			v.c.Isolate(t.Node)
			drifting = v.drift(t.Others)
		}, func(int) { drifting(); v.c.Heal() }),
		breaksClock(fault("clock-freeze", func(t schedule.Target) {
			v.c.Isolate(t.Node)
			v.c.Freeze(t.Node)
		}, func(i int) { v.c.Thaw(i); v.c.Heal() })),
		breaksClock(fault("clock-jump", func(t schedule.Target) {
			v.c.Freeze(t.Node) // tells nodetest that the clock is wrong
			v.c.StepClock(t.Node, time.Duration(t.Rand.Int64N(int64(10*time.Second))))
			v.c.Thaw(t.Node)
		}, nil)),
	)
}

// drift makes the clocks of the nodes run 0.9 % fast until stop is called.
func (v *virtualCluster) drift(nodes []int) (stop func()) {
	ctx, stop := context.WithCancel(v.t.Context())
	v.tasks.Go(func() { // stops with ctx
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			for _, i := range nodes {
				v.c.StepClock(i, 450*time.Microsecond)
			}
		}
	})
	return stop
}

func fault(name string, inject func(schedule.Target), heal func(i int)) schedule.Fault {
	f := schedule.Fault{Name: name, Inject: func(t schedule.Target) (string, error) { inject(t); return "", nil }}
	if heal != nil {
		f.Heal = func(t schedule.Target) error { heal(t.Node); return nil }
	}
	return f
}

func breaksClock(f schedule.Fault) schedule.Fault {
	f.BreaksClock = true
	return f
}
