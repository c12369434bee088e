//go:build integration

package locks_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// apart partitions all nodes from each other, so that no shard has an owner.
func apart(c *nodetest.Cluster) {
	for i := range c.Len() {
		c.Isolate(i)
	}
}

// An outage longer than the session TTL ends a run and drops its waiters from the queue. The
// waiters keep waiting: one runs the job, and the others get its result.
func TestShard_RunOnce_WaitsThroughAnOutage(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		began := make(chan struct{})
		var wg sync.WaitGroup
		wg.Go(func() {
			_, err := c.Node(0).ShardAt(1).RunOnce(t.Context(), "job", nil, func(ctx context.Context, _ *node.Run) ([]byte, error) {
				close(began)
				<-ctx.Done()
				return nil, context.Cause(ctx)
			})
			harness.WantErr(t, "the run that was lost", err, node.ErrLost)
		})
		<-began
		errs := make([]error, 2)
		attempts := make(chan int, 2)
		for i := range errs {
			wg.Go(func() {
				_, errs[i] = c.Node(i+1).ShardAt(1).RunOnce(harness.Within(t, time.Minute), "job", &node.JobOptions{Wait: 50 * time.Second}, func(_ context.Context, r *node.Run) ([]byte, error) {
					attempts <- r.Attempt()
					return nil, nil
				})
			})
		}
		time.Sleep(time.Second)
		apart(c)
		time.Sleep(8 * time.Second)
		c.Heal()
		wg.Wait()
		if errs[0] != nil {
			errs[0], errs[1] = errs[1], errs[0]
		}
		harness.WantErr(t, "one that waited", errs[0], nil)
		harness.WantErr(t, "the other", errs[1], node.ErrAlreadyDone)
		if n := len(attempts); n != 1 {
			t.Fatalf("%d of those who waited ran the job, want one", n)
		}
		if got := <-attempts; got != 2 {
			t.Errorf("it was attempt %d, want 2", got)
		}
	})
}

// A waiter that is partitioned for longer than its session's TTL learns the job's outcome
// afterwards, and does not wait longer than it asked to.
func TestShard_RunOnce_WaiterIsCutOff(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		away := harness.Others(c, owner)[0]
		goOn := map[string]chan struct{}{"done": make(chan struct{}), "runs on": make(chan struct{})}
		var wg sync.WaitGroup
		for job, o := range map[string]*node.JobOptions{"done": nil, "runs on": {Wait: 20 * time.Second}} {
			began := make(chan struct{})
			wg.Go(func() {
				mustRunUntil(t, c.Node(owner).ShardAt(1), job, began, goOn[job])
			})
			<-began
			wg.Go(func() {
				since := time.Now()
				got, err := c.Node(away).ShardAt(1).RunOnce(harness.Within(t, time.Minute), job, o, harness.JobResult("again"))
				if job == "done" {
					harness.WantErr(t, "the job that was done meanwhile", err, node.ErrAlreadyDone)
					if string(got) != "once" {
						t.Errorf("got %q, want once", got)
					}
					return
				}
				if took := time.Since(since); took > 27*time.Second {
					t.Errorf("it waited for %v, want 20s", took)
				}
				harness.WantErr(t, "the job that runs on", err, node.ErrHeld)
			})
		}
		time.Sleep(time.Second)
		c.Isolate(away)
		time.Sleep(4 * time.Second)
		close(goOn["done"])
		time.Sleep(4 * time.Second)
		c.Heal()
		time.Sleep(20 * time.Second)
		close(goOn["runs on"])
		wg.Wait()
	})
}

// mustRunUntil runs a job that ends with goOn.
func mustRunUntil(t *testing.T, s *node.Shard, job string, began, goOn chan struct{}) {
	t.Helper()
	if _, err := s.RunOnce(t.Context(), job, nil, func(context.Context, *node.Run) ([]byte, error) {
		close(began)
		<-goOn
		return []byte("once"), nil
	}); err != nil {
		t.Errorf("%s: %v", job, err)
	}
}

// A run that finishes after its session was lost in an outage is still recorded, because nobody has
// started the job since and nobody should repeat it.
func TestShard_RunOnce_EndsInAnOutage(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		_, err := c.Node(0).ShardAt(1).RunOnce(t.Context(), "job", nil, func(_ context.Context, r *node.Run) ([]byte, error) {
			apart(c)
			<-bridge.HoldOf(r).Done() // Unlike r.Done, this does not count as a use of the context.
			time.AfterFunc(time.Second, c.Heal)
			return []byte("done"), nil
		})
		harness.WantErr(t, "the run", err, nil)
		got, err := c.Node(1).ShardAt(1).RunOnce(harness.Within(t, time.Minute), "job", nil, harness.JobResult("again"))
		harness.WantErr(t, "the job afterwards", err, node.ErrAlreadyDone)
		if string(got) != "done" {
			t.Errorf("got %q, want done", got)
		}
	})
}

// If a run's result cannot be sent in time, it is recorded in the background and nobody repeats the
// work.
func TestShard_RunOnce_RecordedLate(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: patientSessions}, func(t *testing.T, c *nodetest.Cluster) {
		_, err := c.Node(0).ShardAt(1).RunOnce(t.Context(), "job", nil, func(_ context.Context, r *node.Run) ([]byte, error) {
			time.AfterFunc(2*time.Second, harness.Inspect(c.Node(0)).BlockRelease(r)) // longer than RequestTimeout
			return []byte("first"), nil
		})
		harness.WantErr(t, "a record that waits", err, node.ErrUnknown)
		got, err := c.Node(1).ShardAt(1).RunOnce(t.Context(), "job", nil, harness.JobResult("again"))
		harness.WantErr(t, "the next run", err, node.ErrAlreadyDone)
		if string(got) != "first" {
			t.Errorf("result: got %q, want first", got)
		}
	})
}

// A function that keeps running after its node is closed keeps its job, even if the node is
// reopened in the same directory. Otherwise a second run would overlap with it.
func TestShard_RunOnce_OutlivesItsNode(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		i := harness.Others(c, owner)[0]
		began, goOn := make(chan struct{}), make(chan struct{})
		var wg sync.WaitGroup
		wg.Go(func() {
			_, err := c.Node(i).ShardAt(1).RunOnce(t.Context(), "job", &node.JobOptions{TTL: 10 * time.Minute}, func(context.Context, *node.Run) ([]byte, error) {
				close(began)
				<-goOn // whatever its context says
				return nil, nil
			})
			if err == nil {
				t.Error("a run was recorded though its node was closed")
			}
		})
		<-began
		c.Close(i)
		c.Restart(i)
		c.AwaitReady()
		_, err := c.Node(owner).ShardAt(1).RunOnce(harness.Within(t, time.Minute), "job", nil, harness.JobResult("beside it"))
		harness.WantErr(t, "another run", err, context.DeadlineExceeded)
		close(goOn)
		wg.Wait()
	})
}
