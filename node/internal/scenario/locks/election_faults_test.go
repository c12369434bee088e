//go:build integration

package locks_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// terms records the callbacks of Lead. It fails the test if two run at once under a valid
// leadership, or if tokens do not rise.
type terms struct {
	mu      sync.Mutex // guards the fields below
	running int
	last    node.Token
	count   int
}

func (x *terms) start(t *testing.T, what string, l *node.Leadership) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.count++
	x.running++
	if x.running > 1 {
		t.Errorf("%s: two callbacks run at once", what)
	}
	if l.Token() <= x.last {
		t.Errorf("%s: token %d after %d", what, l.Token(), x.last)
	}
	x.last = l.Token()
}

func (x *terms) stop() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.running--
}

// Five candidates are killed, paused and partitioned at random. Each leader writes a register in
// the cluster, guarded by its leadership, and an external register, with its token. By their local
// clocks no two candidates lead at once. Each register sees rising tokens and one writer per token.
//
// See https://github.com/apache/curator/issues/1169.
func TestElection_OneLeaderUnderFaults(t *testing.T) {
	harness.Run(t, 5, nil, func(t *testing.T, c *nodetest.Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		res := c.Resource()
		var mu sync.Mutex
		type write struct {
			rev   node.Revision
			token node.Token
			at    int
		}
		var writes []write
		campaigns, leads := 0, 0
		candidate := func(i int) {
			for ctx.Err() == nil {
				n := c.Node(i)
				if n == nil {
					time.Sleep(200 * time.Millisecond)
					continue
				}
				_ = n.ShardAt(1).Lead(ctx, "e", func(ctx context.Context, l *node.Leadership) error {
					c.Track("e", l)
					mu.Lock()
					campaigns, leads = campaigns+1, i
					mu.Unlock()
					s := n.ShardAt(1).Guarded(l)
					for ctx.Err() == nil {
						if err := res.Write(l.Token(), fmt.Sprint(i)); err != nil {
							return err
						}
						if rev, err := s.Put(ctx, "register", fmt.Appendf(nil, "%d by %d", l.Token(), i), nil); err == nil {
							mu.Lock()
							writes = append(writes, write{rev, l.Token(), i})
							mu.Unlock()
						}
						time.Sleep(50 * time.Millisecond)
					}
					return ctx.Err()
				})
			}
		}
		var wg sync.WaitGroup
		for i := range c.Len() {
			wg.Go(func() { candidate(i) }) // stops when cancelled
		}
		rng := rand.New(rand.NewPCG(1, 34))
		for round := range max(8, harness.Scale(8, 120)) { // fewer have too few leaders
			i := rng.IntN(c.Len())
			hold := time.Second + time.Duration(rng.Int64N(int64(8*time.Second)))
			if round%2 == 0 { // whoever leads, for longer than its session lasts
				mu.Lock()
				i, hold = leads, hold/2+5*time.Second
				mu.Unlock()
			}
			switch rng.IntN(4) {
			case 0:
				c.Kill(i)
				time.Sleep(hold)
				c.Restart(i)
			case 1:
				c.Pause(i)
				time.Sleep(hold)
				c.Resume(i)
			case 2:
				c.Isolate(i)
				time.Sleep(hold)
				c.Heal()
			case 3:
				c.Partition([]int{i, (i + 1) % c.Len()}, harness.Others(c, i, (i+1)%c.Len()))
				time.Sleep(hold)
				c.Heal()
			}
			time.Sleep(2 * time.Second)
		}
		cancel()
		wg.Wait()
		slices.SortFunc(writes, func(a, b write) int { return int(a.rev) - int(b.rev) })
		by := map[node.Token]int{}
		for k, w := range writes {
			if k > 0 && w.token < writes[k-1].token {
				t.Errorf("register at revision %d: token %d after %d", w.rev, w.token, writes[k-1].token)
			}
			if at, ok := by[w.token]; ok && at != w.at {
				t.Errorf("token %d was used by nodes %d and %d", w.token, at, w.at)
			}
			by[w.token] = w.at
		}
		accepted, refused := res.Counts()
		t.Logf("%d terms, %d that wrote, %d guarded writes, %d accepted and %d refused outside", campaigns, len(by), len(writes), accepted, refused)
		if len(by) < 3 || len(writes) < 100 {
			t.Errorf("%d leaders wrote %d times: the test needs more", len(by), len(writes))
		}
	})
}

// The next leader starts only after the previous callback has returned, even if that callback is
// slow to stop. This holds when Lead is cancelled and when the node shuts down; if DrainTimeout is
// too short, the leadership expires instead. RunOnce behaves the same.
//
// See https://github.com/kubernetes/kubernetes/pull/139991.
func TestLead_ReleasesAfterItsCallback(t *testing.T) {
	for _, end := range []string{"Cancel", "Shutdown", "ShutdownTooShort"} {
		t.Run(end, func(t *testing.T) {
			const linger = 2 * time.Second
			drain := func(_ int, c *node.Config) {
				if end == "ShutdownTooShort" {
					c.DrainTimeout = linger / 2
				}
			}
			harness.Run(t, 3, &nodetest.Options{Config: drain}, func(t *testing.T, c *nodetest.Cluster) {
				i := harness.Others(c, c.AwaitOwner(1))[0]
				x := &terms{}
				began := make(chan struct{}, 2)
				fn := func(ctx context.Context, l *node.Leadership) error {
					x.start(t, end, l)
					defer x.stop()
					began <- struct{}{}
					<-ctx.Done()
					time.Sleep(linger)
					return ctx.Err()
				}
				var wg sync.WaitGroup
				first, cancel := context.WithCancel(t.Context())
				defer cancel()
				second, stop := context.WithCancel(t.Context())
				n := c.Node(i)
				wg.Go(func() { _ = n.ShardAt(1).Lead(first, "e", fn) }) // stops when cancelled, or with its node
				<-began
				wg.Go(func() { // stops when cancelled
					_ = c.Node(harness.Others(c, i)[0]).ShardAt(1).Lead(second, "e", fn)
				})
				time.Sleep(time.Second)
				var ran atomic.Int64
				ended := time.Now()
				if end != "Cancel" {
					run, other, running := n.ShardAt(1), c.Node(harness.Others(c, i)[1]).ShardAt(1), make(chan struct{})
					wg.Go(func() { // stops when its node is shut down
						_, _ = run.RunOnce(t.Context(), "job", nil, func(ctx context.Context, _ *node.Run) ([]byte, error) {
							close(running)
							<-ctx.Done()
							time.Sleep(linger)
							ran.Store(int64(time.Since(ended)))
							return nil, ctx.Err()
						})
					})
					<-running
					wg.Go(func() { // stops when it ran the job
						if _, err := other.RunOnce(harness.Within(t, time.Minute), "job", nil, func(context.Context, *node.Run) ([]byte, error) {
							if took := time.Since(ended); ran.Load() == 0 || int64(took) < ran.Load() {
								t.Errorf("the job runs again after %v, and the run before ended after %v", took, time.Duration(ran.Load()))
							}
							return nil, nil
						}); err != nil {
							t.Errorf("the job: %v", err)
						}
					})
				}
				if end == "Cancel" {
					cancel()
				} else {
					c.Shutdown(i)
				}
				<-began
				if took := time.Since(ended); took < linger || took > 10*time.Second {
					t.Errorf("the next leads %v after the end, want the %v that the callback takes and no more than a TTL and more", took, linger)
				}
				stop()
				wg.Wait()
			})
		})
	}
}

// Lead starts no callback for a campaign that was cancelled before it won. Each callback of an
// election returns before the next one starts on any node.
//
// See https://github.com/kubernetes/client-go/issues/1187.
func TestLead_CallbacksNeverOverlap(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		rng := rand.New(rand.NewPCG(1, 37))
		x := &terms{}
		s, other := c.Node(c.AwaitOwner(1)).ShardAt(1), c.Node(harness.Others(c, c.AwaitOwner(1))[0]).ShardAt(1)
		holder, err := s.Campaign(t.Context(), "held", nil)
		if err != nil {
			t.Fatal(err)
		}
		err = other.Lead(harness.Within(t, time.Second), "held", func(context.Context, *node.Leadership) error {
			t.Error("a callback of a campaign that was never won")
			return nil
		})
		harness.WantErr(t, "lead behind a leader", err, context.DeadlineExceeded)
		if err := holder.Check(); err != nil {
			t.Error(err)
		}
		began := 0
		for range harness.Scale(100, 3000) { // cancelled about when they are won
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(rng.Int64N(int64(10*time.Millisecond))))
			ran := false
			err := other.Lead(ctx, "e", func(ctx context.Context, l *node.Leadership) error {
				x.start(t, "cancelled about when it was won", l)
				defer x.stop()
				ran = true
				if ctx.Err() != nil && context.Cause(ctx) == nil {
					t.Error("an ended context without a cause")
				}
				<-ctx.Done()
				return ctx.Err()
			})
			cancel()
			harness.WantErr(t, "lead", err, context.DeadlineExceeded)
			if ran {
				began++
			}
		}
		if began == 0 || x.running != 0 {
			t.Errorf("%d callbacks began and %d run: the test needs some, and none to run", began, x.running)
		}
		l, err := s.Campaign(harness.Within(t, 2*time.Second), "e", nil)
		if err != nil {
			t.Fatalf("after all were cancelled: %v", err)
		}
		if err := l.Resign(t.Context()); err != nil {
			t.Error(err)
		}
		runs := 0
		if err := other.Lead(t.Context(), "e", func(ctx context.Context, l *node.Leadership) error { // after losing
			x.start(t, "after a loss", l)
			defer x.stop()
			runs++
			if runs == 3 {
				return nil
			}
			if err := s.ForceRelease(t.Context(), "e", l.Token()); err != nil {
				t.Errorf("force release: %v", err)
			}
			<-ctx.Done()
			harness.WantErr(t, "cause of a lost leadership", context.Cause(ctx), node.ErrLost)
			return nil
		}); err != nil || runs != 3 {
			t.Errorf("lead: got %v after %d runs, want nil after 3", err, runs)
		}
	})
}

// When an operator releases a lock, permit, leadership or run by name and token, the holder learns
// of it within a round trip. It can reacquire at once in the same session, and gets a real grant
// with a larger token that others see. A session cannot be released this way.
//
// See https://github.com/etcd-io/etcd/issues/11777.
func TestForceRelease_HolderIsNotified(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		for i := range c.Len() {
			s, other := c.Node(i).ShardAt(1), c.Node((i+1)%c.Len()).ShardAt(1)
			for _, k := range harness.HoldKinds() {
				h, err := k.Acquire(t.Context(), s, "x")
				if err != nil {
					t.Fatalf("%s: %v", k.Name, err)
				}
				time.Sleep(50 * time.Millisecond) // the holder listens
				err = other.ForceRelease(t.Context(), "x", h.Token())
				if !k.Fenced {
					harness.WantErr(t, k.Name+": force release", err, node.ErrNotHeld)
					if err := h.Release(t.Context()); err != nil {
						t.Errorf("%s: release: %v", k.Name, err)
					}
					continue
				}
				if err != nil {
					t.Fatalf("%s: force release: %v", k.Name, err)
				}
				time.Sleep(5 * time.Millisecond)
				harness.WantErr(t, k.Name+": check a round trip later", h.Check(), node.ErrLost)
				harness.WantErr(t, k.Name+": cause", context.Cause(h.Context(t.Context())), node.ErrLost)
				again, err := k.Acquire(harness.Within(t, time.Second), s, "x")
				if err != nil {
					t.Fatalf("%s again at once: %v", k.Name, err)
				}
				if again.Token() <= h.Token() {
					t.Errorf("%s: token %d after %d", k.Name, again.Token(), h.Token())
				}
				if h.ReleaseCopy != nil {
					harness.WantErr(t, k.Name+": release of what was taken away", h.Release(t.Context()), node.ErrLost)
				}
				if k.Name == "Leadership" {
					for l := range other.Observe(t.Context(), "x") {
						if l.Token != again.Token() || l.Member.ID != c.Node(i).ID() {
							t.Errorf("others see leader %+v, want token %d", l, again.Token())
						}
						break
					}
				}
				if _, err := other.Guarded(again.Hold).Put(t.Context(), "k", nil, nil); err != nil || again.Check() != nil {
					t.Errorf("%s: the new grant: guarded put %v, check %v", k.Name, err, again.Check())
				}
				harness.WantErr(t, k.Name+": force release by the old token", other.ForceRelease(t.Context(), "x", h.Token()), node.ErrNotHeld)
				if err := again.Release(t.Context()); err != nil {
					t.Errorf("%s: release: %v", k.Name, err)
				}
			}
		}
	})
}

// A leader keeps one token for its whole term, however often it proclaims a value or campaigns
// again; a second campaign waits like any other. Observers see each proclaimed value or a later
// one.
//
// See https://github.com/etcd-io/etcd/issues/9980.
func TestElection_TokenIsConstantForATerm(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		i := harness.Others(c, c.AwaitOwner(1))[0]
		s := c.Node(i).ShardAt(1)
		l, err := s.Campaign(t.Context(), "e", []byte("0"))
		if err != nil {
			t.Fatal(err)
		}
		c.Track("e", l)
		token := l.Token()
		ctx, cancel := context.WithCancel(t.Context())
		seen := make(chan string, 1000)
		var wg sync.WaitGroup
		wg.Go(func() { // stops when cancelled
			for x, err := range c.Node(c.AwaitOwner(1)).ShardAt(1).Observe(ctx, "e") {
				if err != nil {
					return
				}
				if x.Token != token {
					t.Errorf("leader's token: got %d, want %d", x.Token, token)
				}
				seen <- string(x.Value)
			}
		})
		for n := range 100 {
			if err := l.Proclaim(t.Context(), fmt.Append(nil, n+1)); err != nil {
				t.Fatalf("proclaim %d: %v", n+1, err)
			}
		}
		_, err = s.Campaign(harness.Within(t, time.Second), "e", []byte("again"))
		harness.WantErr(t, "campaign while leading", err, context.DeadlineExceeded)
		if l.Token() != token || l.Check() != nil {
			t.Errorf("token %d, check %v, want %d and nil", l.Token(), l.Check(), token)
		}
		harness.WantErr(t, "a value too long", l.Proclaim(t.Context(), make([]byte, 64<<10+1)), node.ErrTooLarge)
		time.Sleep(time.Second)
		cancel()
		wg.Wait()
		close(seen)
		last, values := "", 0
		for v := range seen {
			last, values = v, values+1
		}
		if last != "100" || values < 2 {
			t.Errorf("the last of %d values seen: got %q, want 100", values, last)
		}
		if err := l.Resign(t.Context()); err != nil {
			t.Error(err)
		}
		if err := l.Proclaim(t.Context(), nil); !errors.Is(err, node.ErrNotHeld) {
			t.Errorf("proclaim after it: got %v, want ErrNotHeld", err)
		}
	})
}
