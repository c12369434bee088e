package overload

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/bench/internal/oarlock"
	"github.com/oarlock/oarlock/node"
)

// The tasks of a member.
const (
	taskPrepare = "prepare"
	taskLoop    = "loop"
	taskOffer   = "offer"
)

// An order has the arguments of a task, for one process.
type order struct {
	Load    int // an index of loads
	Clients int // of a closed loop
	Burst   int
	// Rate is the calls a second during Length. AfterRate follows for AfterLength.
	Rate, AfterRate     float64
	Length, AfterLength time.Duration
}

// A member is one process of a cluster.
type member struct {
	harness.Server
	node    *node.Node // nil in other systems
	index   int
	op      operation
	serving sync.WaitGroup
}

// withTasks returns a system whose members can generate loads.
func withTasks(s harness.System) harness.System {
	open := s.Open
	s.Name += "-overload"
	s.Open = func(ctx context.Context, m harness.Member) (harness.Server, error) {
		server, err := open(ctx, m)
		if err != nil {
			return nil, err
		}
		return &member{Server: server, node: oarlock.NodeOf(server), index: m.Index}, nil
	}
	return s
}

// Task implements harness.Tasker. The tasks must run one after another.
func (m *member) Task(ctx context.Context, name string, args json.RawMessage) (any, error) {
	var o order
	if err := json.Unmarshal(args, &o); err != nil {
		return nil, err
	}
	switch name {
	case taskPrepare:
		return tally{}, m.prepare(ctx, loads()[o.Load])
	case taskLoop:
		return loop(ctx, m.op, o), nil
	case taskOffer:
		return m.offerAndWatch(ctx, o), nil
	}
	return nil, fmt.Errorf("unknown task %q", name)
}

func (m *member) Close() error {
	defer m.serving.Wait()
	return m.Server.Close()
}

// prepare also takes a lock in each shard, so that there are sessions to lose.
func (m *member) prepare(ctx context.Context, l load) (err error) {
	for shard := 1; shard <= shards; shard++ {
		if _, err := m.Lock(ctx, shard, fmt.Sprint("unrelated/", m.index)); err != nil {
			return err
		}
	}
	m.op, err = l.prepare(ctx, m)
	return err
}

// offerAndWatch offers the load, and measures its effects on the rest of the process.
func (m *member) offerAndWatch(ctx context.Context, o order) tally {
	const interval = 20 * time.Millisecond
	var (
		watchers  sync.WaitGroup
		memory    int64
		bystander []time.Duration
	)
	lostBefore := m.lost()
	watching, stop := context.WithCancel(ctx)
	watchers.Go(func() { // Stops after the load.
		for harness.Sleep(watching, interval) == nil {
			now, _ := harness.Memory() // It is zero where it is unknown.
			memory = max(memory, now)
		}
	})
	watchers.Go(func() { // Stops after the load's first part.
		for end := time.Now().Add(o.Length); time.Now().Before(end) && harness.Sleep(ctx, interval) == nil; {
			bystander = append(bystander, m.timeBystander(ctx))
		}
	})
	t := offer(ctx, m.op, o)
	stop()
	watchers.Wait()
	t.Memory, t.Bystander, t.Lost = memory, bystander, m.lost()-lostBefore
	return t
}

// timeBystander returns the duration of an unrelated put. A failure counts as the whole timeout.
func (m *member) timeBystander(ctx context.Context) time.Duration {
	const timeout = 5 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	began := time.Now()
	if m.Put(ctx, bystanderShard, "bystander", nil) != nil {
		return timeout
	}
	return time.Since(began)
}

// lost counts the leases and sessions that the node has lost.
func (m *member) lost() uint64 {
	if m.node == nil {
		return 0
	}
	s := m.node.Stats()
	return s.OwnershipsLapsed + s.SessionsLost
}
