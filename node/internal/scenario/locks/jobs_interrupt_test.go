package locks_test

import (
	"context"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Nil completes no job once the context has ended, unless the function has never used that context.
// Watching the run counts as a use.
func TestShard_RunOnce_NilAfterTheContextHasEnded(t *testing.T) {
	jobs := map[string]struct {
		work      func(ctx context.Context, r *node.Run)
		completes bool
	}{
		"waits for its context": {work: func(ctx context.Context, _ *node.Run) { <-ctx.Done() }},
		"waits for a derived context": {work: func(ctx context.Context, _ *node.Run) {
			ctx, cancel := context.WithTimeout(ctx, time.Hour)
			defer cancel()
			<-ctx.Done()
		}},
		"watches its run": {work: func(_ context.Context, r *node.Run) {
			select {
			case <-r.Done():
			case <-time.After(3 * time.Second):
			}
		}},
		"watches a context of its run": {work: func(_ context.Context, r *node.Run) {
			syncx.Sleep(r.Context(context.Background()), 3*time.Second)
		}},
		"checks its run with success": {work: func(_ context.Context, r *node.Run) {
			time.Sleep(3 * time.Second)
			if err := r.Check(); err != nil {
				t.Errorf("Check: got %v, want nil", err)
			}
		}, completes: true},
		"ignores its context": {work: func(context.Context, *node.Run) { time.Sleep(3 * time.Second) }, completes: true},
		"uses WithoutCancel": {work: func(ctx context.Context, _ *node.Run) {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
			defer cancel()
			<-ctx.Done()
		}, completes: true},
	}
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		// runAll runs the jobs on node 0 under ctx, which interrupt ends with the cause.
		runAll := func(ctx context.Context, interrupt func(), cause error) {
			s, results := c.Node(0).ShardAt(1), map[string]chan error{}
			for name, job := range jobs {
				result := make(chan error)
				results[name] = result
				go func() { // Stops when its result is received.
					_, err := s.RunOnce(ctx, name+cause.Error(), nil, func(ctx context.Context, r *node.Run) ([]byte, error) {
						job.work(ctx, r)
						return nil, nil
					})
					result <- err
				}()
			}
			time.Sleep(time.Second)
			interrupt()
			for name, job := range jobs {
				var wantFirst, wantSecond error = cause, nil
				if job.completes {
					wantFirst = nil
					wantSecond = node.ErrAlreadyDone
				}
				harness.WantErr(t, "a job that "+name, <-results[name], wantFirst)
				_, err := c.Node(1).ShardAt(1).RunOnce(t.Context(), name+cause.Error(), nil, harness.JobResult(""))
				harness.WantErr(t, "the next run of a job that "+name, err, wantSecond)
			}
		}
		canceled, cancel := context.WithCancel(t.Context())
		runAll(canceled, cancel, context.Canceled)
		runAll(harness.Within(t, 2*time.Second), func() {}, context.DeadlineExceeded)
		runAll(t.Context(), func() { c.Shutdown(0) }, node.ErrHandedOver)
	})
}
