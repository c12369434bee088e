//go:build integration

package locks_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Every node lists jobs with their state. A job can be forgotten only while nobody runs it or waits
// for it.
func TestShard_Jobs(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(0).ShardAt(1)
		began := time.Now()
		harness.MustRun(t, s, "a/done \xff", &node.JobOptions{Keep: time.Hour})
		harness.MustRun(t, s, "b", nil)
		if _, err := s.RunOnce(t.Context(), "a/waits", nil, func(context.Context, *node.Run) ([]byte, error) { return nil, errors.New("planted") }); err == nil {
			t.Error("a run that failed was recorded")
		}
		running, stop := make(chan node.Token, 1), make(chan struct{})
		var wg sync.WaitGroup
		defer wg.Wait()
		for i := range 2 {
			wg.Go(func() {
				_, _ = c.Node(1+i).ShardAt(1).RunOnce(t.Context(), "a/runs", nil, func(_ context.Context, r *node.Run) ([]byte, error) {
					running <- r.Token()
					<-stop
					return nil, nil
				})
			})
		}
		token := <-running
		time.Sleep(time.Second)
		for i := range 3 {
			s := c.Node(i).ShardAt(1)
			got := harness.JobsOf(t, s, "a/")
			done, runs, waits := got["a/done \xff"], got["a/runs"], got["a/waits"]
			if done.Completed.Before(began) || done.Completed.After(time.Now()) || done.Token == 0 {
				t.Errorf("completed: got %+v", done)
			}
			if runs.Holder.ID != c.Node(1).ID() && runs.Holder.ID != c.Node(2).ID() {
				t.Errorf("holder: got %+v, want one of the runners", runs.Holder)
			}
			done.Completed, done.Token, runs.Holder = time.Time{}, 0, node.Member{}
			want := map[string]node.JobInfo{
				"a/done \xff": {Name: "a/done \xff", State: node.JobDone, Attempt: 1, Result: []byte("of a/done \xff"), Keep: time.Hour},
				"a/runs":      {Name: "a/runs", State: node.JobRunning, Attempt: 1, Token: token, Waiters: 1},
				"a/waits":     {Name: "a/waits", State: node.JobWaiting, Attempt: 1},
			}
			if diff := cmp.Diff(want, map[string]node.JobInfo{"a/done \xff": done, "a/runs": runs, "a/waits": waits}); diff != "" || len(got) != 3 {
				t.Errorf("node %d: %d jobs (-want +got):\n%s", i, len(got), diff)
			}
			harness.WantErr(t, "forget a job that runs", s.ForgetJob(t.Context(), "a/runs"), node.ErrHeld)
			harness.WantErr(t, "forget nothing", s.ForgetJob(t.Context(), "c"), node.ErrNotFound)
		}
		for _, name := range []string{"a/done \xff", "a/waits", "b"} {
			if err := s.ForgetJob(t.Context(), name); err != nil {
				t.Errorf("forget %q: %v", name, err)
			}
		}
		if got := harness.JobsOf(t, s, ""); len(got) != 1 {
			t.Errorf("after all but one were forgotten: got %v", got)
		}
		harness.MustRun(t, s, "b", nil)
		close(stop)
	})
}

// A listing that exceeds one reply, in count or in bytes, has every job once and in order.
func TestShard_Jobs_Pages(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(harness.Others(c, c.AwaitOwner(1))[0]).ShardAt(1)
		long := strings.Repeat("r", 64<<10)
		var wg sync.WaitGroup
		count, large := harness.UnderRace(300, 60), harness.UnderRace(140, 20) // more than one message may have
		for i := range count {
			wg.Go(func() {
				r := "short"
				if i < large {
					r = long
				}
				if _, err := s.RunOnce(t.Context(), fmt.Sprintf("%03d", i), nil, harness.JobResult(r)); err != nil {
					t.Errorf("run %d: %v", i, err)
				}
			})
		}
		wg.Wait()
		got := harness.JobsOf(t, s, "")
		if len(got) != count || string(got["007"].Result) != long || string(got[fmt.Sprintf("%03d", count-1)].Result) != "short" {
			t.Errorf("got %d jobs, want %d with their results", len(got), count)
		}
	})
}

// Every caller, earlier or later, gets a completed job's whole result of up to 64 KiB. A longer
// result is rejected, but the run is still recorded so that nobody repeats the work.
func TestShard_RunOnce_ResultAtTheLimit(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		long := bytes.Repeat([]byte("r"), 64<<10)
		_, err := c.Node(0).ShardAt(1).RunOnce(t.Context(), "too long", nil, harness.JobResult(string(long)+"r"))
		harness.WantErr(t, "a result that is too long", err, node.ErrTooLarge)
		harness.WantErr(t, "a result that is too long", err, node.ErrAlreadyDone)
		got, err := c.Node(1).ShardAt(1).RunOnce(t.Context(), "too long", nil, harness.JobResult("again"))
		harness.WantErr(t, "after a result that is too long", err, node.ErrAlreadyDone)
		if len(got) != 0 {
			t.Errorf("a result that is too long: %d bytes are recorded", len(got))
		}
		var mu sync.Mutex
		runs := 0
		var wg sync.WaitGroup
		for i := range 6 {
			wg.Go(func() {
				got, err := c.Node(i%3).ShardAt(1).RunOnce(t.Context(), "job", nil, func(_ context.Context, r *node.Run) ([]byte, error) {
					mu.Lock()
					runs++
					mu.Unlock()
					if r.Attempt() != 1 {
						t.Errorf("attempt: got %d, want 1", r.Attempt())
					}
					time.Sleep(time.Second)
					return long, nil
				})
				if err != nil && !errors.Is(err, node.ErrAlreadyDone) || !bytes.Equal(got, long) {
					t.Errorf("caller %d: got %d bytes, %v; want the whole result", i, len(got), err)
				}
			})
		}
		wg.Wait()
		if runs != 1 {
			t.Errorf("runs: got %d, want 1", runs)
		}
	})
}

// If a node dies after fn returns and before the result is recorded, the job runs again with a
// higher attempt and token. The second result is the recorded one.
//
// See https://github.com/dkron-io/dkron/issues/998.
func TestShard_RunOnce_KilledBeforeTheRecord(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		for round, killed := range []int{c.AwaitOwner(1), harness.Others(c, c.AwaitOwner(1))[0]} {
			job := fmt.Sprint("job ", round)
			var first node.Token
			_, err := c.Node(killed).ShardAt(1).RunOnce(t.Context(), job, nil, func(_ context.Context, r *node.Run) ([]byte, error) {
				first = r.Token()
				c.Kill(killed)
				return []byte("first"), nil
			})
			if err == nil {
				t.Fatal("a run that died before its record was recorded")
			}
			got, err := c.Node(harness.Others(c, killed)[0]).ShardAt(1).RunOnce(harness.Within(t, time.Minute), job, nil, func(_ context.Context, r *node.Run) ([]byte, error) {
				if r.Attempt() != 2 || r.Token() <= first {
					t.Errorf("next run: got attempt %d under %d, want 2 above %d", r.Attempt(), r.Token(), first)
				}
				return []byte("second"), nil
			})
			if err != nil || string(got) != "second" {
				t.Errorf("next run: got %q, %v", got, err)
			}
			c.Restart(killed)
			c.AwaitReady()
			got, err = c.Node(killed).ShardAt(1).RunOnce(harness.Within(t, time.Minute), job, nil, harness.JobResult("third"))
			harness.WantErr(t, "the node that died", err, node.ErrAlreadyDone)
			if string(got) != "second" {
				t.Errorf("the node that died: got %q, want second", got)
			}
		}
	})
}

// A run that fails in any way is released at once, so the job runs again long before a session
// could expire. A successful run is recorded even if its caller's deadline passed meanwhile.
func TestShard_RunOnce_Failures(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(10 * time.Minute)}, func(t *testing.T, c *nodetest.Cluster) {
		planted := errors.New("planted")
		s, other := c.Node(0).ShardAt(1), c.Node(1).ShardAt(1)
		short := func() context.Context { return harness.Within(t, time.Second) }
		outlast := func(err error) func(context.Context, *node.Run) ([]byte, error) {
			return func(ctx context.Context, _ *node.Run) ([]byte, error) {
				<-ctx.Done()
				return []byte("late"), err
			}
		}
		for name, run := range map[string]func() error{
			"error": func() error {
				_, err := s.RunOnce(t.Context(), "error", nil, func(context.Context, *node.Run) ([]byte, error) { return nil, planted })
				return err
			},
			"error with the ctx": func() error {
				_, err := s.RunOnce(short(), "error with the ctx", nil, outlast(planted))
				return err
			},
			"panic": func() (err error) {
				defer func() { err = recover().(error) }()
				_, _ = s.RunOnce(t.Context(), "panic", nil, func(context.Context, *node.Run) ([]byte, error) { panic(planted) })
				return nil
			},
			"own session": func() error {
				_, err := s.RunOnce(t.Context(), "own session", &node.JobOptions{TTL: time.Hour}, func(context.Context, *node.Run) ([]byte, error) { return nil, planted })
				return err
			},
		} {
			if err := run(); err != planted { // the very error
				t.Errorf("%s: got %v, want fn's error", name, err)
			}
			if _, err := other.RunOnce(harness.Within(t, 2*time.Second), name, nil, func(_ context.Context, r *node.Run) ([]byte, error) {
				if r.Attempt() != 2 {
					t.Errorf("%s: got attempt %d, want 2", name, r.Attempt())
				}
				return nil, nil
			}); err != nil {
				t.Errorf("%s: run again: %v", name, err)
			}
		}
		caller := short()
		ignoresContext := func(_ context.Context, r *node.Run) ([]byte, error) { return outlast(nil)(caller, r) }
		if _, err := s.RunOnce(caller, "done", nil, ignoresContext); err != nil {
			t.Errorf("done after its caller's time: %v", err)
		}
		got, err := other.RunOnce(short(), "done", nil, harness.JobResult("again"))
		harness.WantErr(t, "done after its caller's time", err, node.ErrAlreadyDone)
		if string(got) != "late" {
			t.Errorf("done after its caller's time: got %q, want late", got)
		}
	})
}

// A run or leadership whose end could not be recorded during a long partition does not stay held by
// its live node forever. The run's result is recorded afterwards, and nobody repeats the work.
//
// See https://github.com/dkron-io/dkron/issues/998.
func TestGrant_GivenBackAfterPartition(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(10 * time.Minute)}, func(t *testing.T, c *nodetest.Cluster) {
		i := harness.Others(c, c.AwaitOwner(1))[0]
		cut, other := c.Node(i).ShardAt(1), c.Node(harness.Others(c, i)[0]).ShardAt(1)
		_, err := cut.RunOnce(t.Context(), "job", nil, func(context.Context, *node.Run) ([]byte, error) {
			c.Isolate(i)
			return []byte("done"), nil
		})
		harness.WantErr(t, "record without an owner", err, node.ErrUnknown)
		time.Sleep(20 * time.Second)
		c.Heal()
		got, err := other.RunOnce(harness.Within(t, 10*time.Second), "job", nil, harness.JobResult("again"))
		harness.WantErr(t, "job after the partition", err, node.ErrAlreadyDone)
		if string(got) != "done" {
			t.Errorf("result of the job: got %q", got)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() {
			err := cut.Lead(ctx, "leads", func(context.Context, *node.Leadership) error {
				c.Isolate(i)
				cancel()
				return nil
			})
			if err != nil && !errors.Is(err, context.Canceled) {
				t.Errorf("lead: %v", err)
			}
		})
		wg.Wait()
		time.Sleep(20 * time.Second)
		c.Heal()
		l, err := other.Campaign(harness.Within(t, 10*time.Second), "leads", nil)
		if err != nil {
			t.Fatalf("campaign after the partition: %v", err)
		}
		if err := l.Resign(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// Through a guarded view, a job is run, recorded and forgotten only while the guard is current.
// Otherwise the call returns ErrFenced and the job remains to be done.
func TestShard_RunOnce_Guarded(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(10 * time.Minute)}, func(t *testing.T, c *nodetest.Cluster) {
		s, other := c.Node(0).ShardAt(1), c.Node(1).ShardAt(1)
		lock := harness.MustLock(t, s, "guard")
		g := s.Guarded(lock)
		harness.MustRun(t, g, "first", nil)
		_, err := g.RunOnce(t.Context(), "second", nil, func(context.Context, *node.Run) ([]byte, error) {
			return nil, other.ForceRelease(t.Context(), "guard", lock.Token())
		})
		harness.WantErr(t, "record under an old guard", err, node.ErrFenced)
		if got := harness.JobsOf(t, other, "second")["second"]; got.State != node.JobWaiting && got.State != node.JobRunning {
			t.Errorf("a fenced run was recorded: %+v", got)
		}
		if _, err := other.RunOnce(harness.Within(t, 2*time.Second), "second", nil, harness.JobResult("r")); err != nil {
			t.Errorf("run again: %v", err)
		}
		_, err = g.RunOnce(t.Context(), "third", nil, func(context.Context, *node.Run) ([]byte, error) {
			t.Error("it was run under an old guard")
			return nil, nil
		})
		harness.WantErr(t, "run under an old guard", err, node.ErrFenced)
		harness.WantErr(t, "forget under an old guard", g.ForgetJob(t.Context(), "first"), node.ErrFenced)
	})
}

// An invalid Keep is rejected before the function runs.
func TestJobOptions_Keep_Bounds(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		s := nodetest.New(t, 1, nil).Node(0).ShardAt(1)
		for _, bad := range []time.Duration{-1, time.Second - 1, 3650*24*time.Hour + 1} {
			_, err := s.RunOnce(t.Context(), "job", &node.JobOptions{Keep: bad}, harness.JobResult(""))
			harness.WantErr(t, fmt.Sprint("keep of ", bad), err, node.ErrInvalid)
		}
	})
}

// The owner forgets a job's record after its retention time and no earlier, also across changes of
// owner. A record with unlimited retention stays.
func TestJobOptions_Keep(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		const keep, long = 4 * time.Second, 8 * time.Second
		owner := c.AwaitOwner(1)
		s := c.Node(harness.Others(c, owner)[0]).ShardAt(1)
		harness.MustRun(t, s, "for ever", nil)
		began := time.Now()
		harness.MustRun(t, s, "short", &node.JobOptions{Keep: keep})
		harness.MustRun(t, s, "long", &node.JobOptions{Keep: long})
		lives := func(name string) bool { _, ok := harness.JobsOf(t, s, name)[name]; return ok }
		c.Await("the short record to be forgotten", func() bool { return !lives("short") })
		if took := time.Since(began); took < keep || took > keep*11/10+time.Second {
			t.Errorf("kept for %v, want %v", took, keep)
		}
		if got := c.Node(owner).Stats().JobsForgotten; got != 1 {
			t.Errorf("forgotten by the owner: got %d, want 1", got)
		}
		c.Kill(owner)
		c.AwaitOwner(1)
		c.Await("the long record to be forgotten", func() bool { return !lives("long") })
		if took := time.Since(began); took < long || took > keep+2*long+10*time.Second {
			t.Errorf("kept over a failover for %v, want at least %v and at most that anew", took, long)
		}
		if !lives("for ever") {
			t.Error("the record that is wanted for ever was forgotten")
		}
		harness.MustRun(t, s, "short", nil)
	})
}

// Retention time accumulates across owners, even if none lasts that long. Otherwise a frequently
// restarted service would keep every record forever.
//
// See https://github.com/hashicorp/consul/issues/1427.
func TestJobOptions_Keep_ShortLivedOwners(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		c := nodetest.New(t, 1, nil)
		c.AwaitReady()
		const keep = 3 * time.Minute
		harness.MustRun(t, c.Node(0).ShardAt(1), "job", &node.JobOptions{Keep: keep})
		began := time.Now()
		for len(harness.JobsOf(t, c.Node(0).ShardAt(1), "")) > 0 {
			if time.Since(began) > 10*time.Minute {
				t.Fatal("it is kept for ever")
			}
			time.Sleep(50 * time.Second)
			c.Kill(0)
			c.Restart(0)
			c.AwaitReady()
		}
		if took := time.Since(began); took < keep {
			t.Errorf("kept for %v, want at least %v", took, keep)
		}
	})
}

// Many job records are forgotten in time and leave no state behind.
//
// See https://github.com/hashicorp/consul/issues/1427.
func TestJobOptions_Keep_ExpiredJobsLeaveNothing(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := harness.Scale(600, 10_000)
		s := c.Node(harness.Others(c, c.AwaitOwner(1))[0]).ShardAt(1)
		next := make(chan int)
		var wg sync.WaitGroup
		for range 100 {
			wg.Go(func() {
				for i := range next {
					harness.MustRun(t, s, fmt.Sprint("job ", i), &node.JobOptions{Keep: time.Second})
				}
			})
		}
		for i := range n {
			next <- i
		}
		close(next)
		wg.Wait()
		time.Sleep(2 * time.Second)
		if left := harness.JobsOf(t, s, ""); len(left) > 0 {
			t.Errorf("left: %d of %d records", len(left), n)
		}
		forgotten := uint64(0)
		for _, n := range c.Nodes() {
			forgotten += n.Stats().JobsForgotten
		}
		if forgotten != uint64(n) {
			t.Errorf("forgotten: got %d, want %d", forgotten, n)
		}
	})
}

// Locks lists names with arbitrary bytes and holders with large values.
func TestShard_Locks_AnyNamesAndValues(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := c.Node(harness.Others(c, c.AwaitOwner(1))[0]).ShardAt(1)
		value := bytes.Repeat([]byte("v"), 64<<10)
		var wg sync.WaitGroup
		count := harness.UnderRace(140, 20) // more than one message may have
		for i := range count {
			wg.Go(func() {
				if _, err := s.Lock(t.Context(), fmt.Sprintf("\xff%03d", i), &node.LockOptions{Value: value}); err != nil {
					t.Errorf("lock %d: %v", i, err)
				}
			})
		}
		wg.Wait()
		n := 0
		for l, err := range s.Locks(harness.Within(t, time.Minute), "\xff") {
			if want := fmt.Sprintf("\xff%03d", n); err != nil || l.Name != want || len(l.Holders) != 1 || !bytes.Equal(l.Holders[0].Value, value) {
				t.Fatalf("lock %d: got %q, %d holders, %v", n, l.Name, len(l.Holders), err)
			}
			n++
		}
		if n != count {
			t.Errorf("listed: got %d, want %d", n, count)
		}
	})
}

// A waiter that learns that the job is done leaves no state at the owner.
func TestShard_RunOnce_WaitersAreForgotten(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.Node(c.AwaitOwner(1))
		s := owner.ShardAt(1)
		var wg sync.WaitGroup
		run := func(context.Context, *node.Run) ([]byte, error) {
			for range 50 {
				wg.Go(func() { // stops when the job is done
					_, err := s.RunOnce(t.Context(), "job", nil, harness.JobResult("again"))
					harness.WantErr(t, "run a job that is done", err, node.ErrAlreadyDone)
				})
			}
			time.Sleep(time.Second)
			if got := harness.Inspect(owner).QueuedOps(1); got != 51 {
				t.Errorf("while they wait the owner knows of %d, want 51", got)
			}
			return nil, nil
		}
		if _, err := s.RunOnce(t.Context(), "job", nil, run); err != nil {
			t.Fatal(err)
		}
		wg.Wait()
		if got := harness.Inspect(owner).QueuedOps(1); got != 0 {
			t.Errorf("after the job the owner knows of %d, want none", got)
		}
	})
}

// A former owner does not track jobs that are completed after it lost the shard.
func TestShard_RunOnce_FormerOwnerForgets(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		former := c.AwaitOwner(1)
		harness.MustRun(t, c.Node(former).ShardAt(1), "first", &node.JobOptions{Keep: time.Hour})
		was := harness.Inspect(c.Node(former)).RetainedJobs(1)
		harness.Inspect(c.Node(former)).HandOver(1, c.Node((former+1)%3).ID())
		c.Await("another owner", func() bool { i := c.Owner(1); return i >= 0 && i != former })
		for k := range 10 {
			harness.MustRun(t, c.Node((former+1)%3).ShardAt(1), fmt.Sprint("job", k), &node.JobOptions{Keep: time.Hour})
		}
		time.Sleep(time.Second)
		if got := harness.Inspect(c.Node(former)).RetainedJobs(1); c.Owner(1) != former && got != was {
			t.Errorf("the former owner remembers %d jobs, had %d", got, was)
		}
	})
}
