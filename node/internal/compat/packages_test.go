//go:build integration

package compat_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/barrier"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/ids"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/pool"
)

// What the packages that build on a node keep in a golden cluster.
const (
	poolName     = "tenants"
	partitions   = 12 // after one doubling
	scheduleName = "billing"
	nightly      = "30 2 * * *"
	serviceName  = "orders"
	barrierName  = "schema"
	latchName    = "imports"
	latchParts   = 3 // of which only "eu" has counted down
	sequenceName = "invoices"
	idBlock      = 100
)

// A key stays in its partition. Otherwise workers of two versions would both hold the key.
func TestGolden_Partitions(t *testing.T) {
	var facts []string
	for _, count := range []int{12, 1024} {
		var plan pool.Plan
		for i := range count {
			plan.Partitions = append(plan.Partitions, pool.Assignment{Partition: i})
		}
		for _, key := range []string{"", "acme", "tenant/42", "café"} {
			facts = append(facts, fmt.Sprintf("%q is in partition %d of %d", key, plan.For(key).Partition, count))
		}
	}
	wantFacts(t, "partitions.txt", facts)
}

// packageState is what a release reported about its pool, schedule, service and IDs.
type packageState struct {
	Pool      pool.Plan
	Schedule  cron.Status // paused, after two completed runs and a failure
	Instances []discovery.Instance
	LastID    int64 // the end of the last reserved block
}

func writePackages(t *testing.T, c *rig.Cluster) *packageState {
	var s packageState
	for i, count := range []int{partitions / 2, partitions / 2, partitions} {
		c.Must(i, protocol.Request{Op: "own-pool", Key: poolName, Count: count})
		c.Must(i, protocol.Request{Op: "register", Key: serviceName, Value: fmt.Sprintf("orders-%d:80", i)})
		s.LastID = int64(c.Must(i, protocol.Request{Op: "id", Key: sequenceName, Count: idBlock}).Number) + idBlock - 1
		s.Pool = await(t, c, 0, "pool", poolName, func(p pool.Plan) bool { return balanced(p, count, i+1) })
	}
	s.Instances = await(t, c, 0, "service", serviceName, func(all []discovery.Instance) bool { return len(all) == c.Len() })
	c.Must(1, protocol.Request{Op: "hold-barrier", Key: barrierName})
	c.Must(1, protocol.Request{Op: "count-down", Key: latchName, Count: latchParts, Value: "eu"})

	start := time.Now().UTC().AddDate(0, 0, -5)
	c.Must(2, protocol.Request{Op: "run-schedule", Key: scheduleName, Value: nightly, Start: start, FailAfter: start.AddDate(0, 0, 2)})
	await(t, c, 0, "schedule", scheduleName, func(s cron.Status) bool { return s.LastError != "" })
	c.Must(0, protocol.Request{Op: "pause-schedule", Key: scheduleName})
	s.Schedule = await(t, c, 0, "schedule", scheduleName, func(s cron.Status) bool { return s.Running == "" })
	return &s
}

// await repeats an operation on node i until ok accepts the JSON reply, and returns that reply.
func await[T any](t *testing.T, c *rig.Cluster, i int, op, key string, ok func(T) bool) (accepted T) {
	t.Helper()
	var last protocol.Reply
	defer func() {
		if t.Failed() {
			t.Logf("last reply: %+v", last)
		}
	}()
	c.Await(fmt.Sprintf("node %d reports the expected %s", i, op), func() bool {
		last = c.Do(i, protocol.Request{Op: op, Key: key})
		if last.Kind != "" {
			return false
		}
		var v T
		must(t, json.Unmarshal([]byte(last.Value), &v))
		accepted = v
		return ok(v)
	})
	return accepted
}

// balanced reports whether that many workers hold equal shares of that many partitions, as planned.
func balanced(p pool.Plan, partitions, workers int) bool {
	held := map[string]int{}
	for _, a := range p.Partitions {
		held[a.Holder]++
		if a.Holder == "" || a.Holder != a.Worker || held[a.Holder] > partitions/workers {
			return false
		}
	}
	return len(p.Partitions) == partitions
}

// checkHeld checks what lasts until the sessions of the killed processes expire.
func (s *packageState) checkHeld(t *testing.T, n *node.Node) {
	plan, err := pool.Describe(t.Context(), n, poolName)
	must(t, err)
	if diff := cmp.Diff(s.Pool, plan); diff != "" {
		t.Errorf("pool (-want +got):\n%s", diff)
	}
	services, err := discovery.Services(t.Context(), n)
	must(t, err)
	if diff := cmp.Diff(s.Instances, services[serviceName]); diff != "" {
		t.Errorf("service (-want +got):\n%s", diff)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if err := barrier.Wait(ctx, n, barrierName); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("held barrier: got %v, want a wait until the deadline", err)
	}
}

// checkContinues checks that each package continues where the release stopped, once the release's
// sessions are gone.
func (s *packageState) checkContinues(t *testing.T, n *node.Node) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	if services, err := discovery.Services(ctx, n); err != nil || len(services) > 0 {
		t.Errorf("services of dead processes: got %v, %v, want none", services, err)
	}
	if err := barrier.Wait(ctx, n, barrierName); !errors.Is(err, barrier.ErrBroken) {
		t.Errorf("barrier of a dead process: got %v, want ErrBroken", err)
	}
	latch, err := barrier.NewLatch(n, latchName, latchParts)
	must(t, err)
	for _, part := range []string{"us", "eu"} {
		must(t, latch.CountDown(ctx, part))
		if left, err := latch.Remaining(ctx); err != nil || left != 1 {
			t.Errorf("latch after %q: got %d parts left, %v, want 1", part, left, err)
		}
	}
	generator, err := ids.New(n, sequenceName, nil)
	must(t, err)
	if id, err := generator.Next(ctx); err != nil || id <= s.LastID {
		t.Errorf("got the ID %d, %v, want one above %d", id, err, s.LastID)
	}
	s.checkPoolContinues(ctx, t, n)
	s.checkScheduleContinues(ctx, t, n)
}

func (s *packageState) checkPoolContinues(ctx context.Context, t *testing.T, n *node.Node) {
	p, err := pool.Open(ctx, n, poolName, partitions/2) // the size before the doubling
	must(t, err)
	defer p.Close()
	started := make(chan *pool.Partition, partitions)
	go p.Own(ctx, nil, func(_ context.Context, part *pool.Partition) error { // stops when p is closed
		started <- part
		return nil
	})
	for count := range partitions {
		select {
		case part := <-started:
			if old := s.Pool.Partitions[part.Index()]; part.Token() <= old.Token || part.Shard().ID() != old.Shard {
				t.Errorf("partition %+v: got token %d in shard %d, want a higher token in the same shard", old, part.Token(), part.Shard().ID())
			}
		case <-ctx.Done():
			t.Fatalf("got %d partitions, want %d", count, partitions)
		}
	}
}

func (s *packageState) checkScheduleContinues(ctx context.Context, t *testing.T, n *node.Node) {
	stored := func(s cron.Status) string {
		return fmt.Sprintln(s.Schedule, s.Paused, s.Next.UTC(), s.Attempts, s.Last.UTC(), s.LastToken, s.Completed, s.LastError, s.LastErrorDue.UTC())
	}
	old := s.Schedule
	if got, err := cron.Get(ctx, n, scheduleName); err != nil || stored(got) != stored(old) {
		t.Errorf("schedule: got %+v, %v, want %+v", got, err, old)
	}
	must(t, cron.Resume(ctx, n, scheduleName))
	schedule, err := cron.Parse(nightly, time.UTC)
	must(t, err)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first cron.Job
	err = cron.Run(ctx, n, scheduleName, schedule, nil, func(_ context.Context, job cron.Job) error {
		first = job
		cancel()
		return nil
	})
	if !first.Due.Equal(old.Next) || !first.Prev.Equal(old.Last) || first.Attempt != old.Attempts+1 || first.Token <= old.LastToken {
		t.Errorf("first run: got %+v, %v, want the next attempt after %+v", first, err, old)
	}
}
