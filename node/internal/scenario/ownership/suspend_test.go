package ownership_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// During a suspend, timers stand still while the boot clock runs. The first call afterwards
// notices: every kind of hold reports its loss and nothing that depends on a hold succeeds, before
// any timer fires or message arrives.
//
// See https://github.com/golang/go/issues/24595.
func TestSuspend_IsNoticedAtOnce(t *testing.T) {
	const asleep = 10 * time.Minute
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(time.Minute)}, func(t *testing.T, c *nodetest.Cluster) {
		for _, owns := range []bool{true, false} {
			i := c.AwaitOwner(1)
			if !owns {
				i = (i + 1) % 3
			}
			ctx, s := t.Context(), c.Node(i).ShardAt(1)
			p, err1 := s.Semaphore(ctx, "p", 1, nil)
			e, err2 := s.Campaign(ctx, "e", nil)
			x, err3 := s.Session(ctx, 3*time.Second)
			if err := errors.Join(err1, err2, err3); err != nil {
				t.Fatal(err)
			}
			holds := map[string]node.Hold{
				"Lock": harness.MustLock(t, s, "l"), "LockOwnSession": harness.LockFor(t, s, "o", 3*time.Second), "Permit": p, "Leadership": e, "Session": x,
			}
			if o, ok := s.Owned(); ok {
				holds["Ownership"] = o
			}
			began := time.Now()
			c.StepClock(i, asleep)
			for name, h := range holds {
				harness.WantErr(t, name+": check", h.Check(), node.ErrLost)
				if l, ok := h.(*node.Lock); ok {
					harness.WantErr(t, name+": unlock", l.Unlock(ctx), node.ErrLost)
				}
			}
			if _, ok := s.Owned(); ok {
				t.Error("an ownership is trusted after the suspend")
			}
			if took := time.Since(began); took > 0 {
				t.Errorf("the checks waited %v", took)
			}
			time.Sleep(time.Millisecond)
			for name, h := range holds {
				if !harness.IsDone(h) {
					t.Errorf("%s: not done", name)
				}
			}
			c.AwaitReady()
			time.Sleep(70 * time.Second) // all that was held has ended
		}
	})
}

// Right after a suspend, only Check may be briefly wrong. Owned returns no lost ownership, and Lead
// reruns a callback whose leadership was already lost when it returned.
//
// See https://github.com/golang/go/issues/24595.
func TestSuspend_OnlyCheckMayLag(t *testing.T) {
	const asleep = time.Minute
	var clocks [3]*env.Virtual
	o := &nodetest.Options{Env: func(i int, e *env.Env) { clocks[i] = e.Clock.(*env.Virtual) }}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		i := c.AwaitOwner(1)
		s := c.Node(i).ShardAt(1)
		clocks[i].Suspend(asleep)
		if _, ok := s.Owned(); ok {
			t.Error("an ownership is trusted after the suspend")
		}
		c.AwaitReady()
		l := harness.MustLock(t, s, "l")
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		clocks[i].Suspend(asleep)
		harness.WantErr(t, "unlock with an ended ctx", l.Unlock(ended), node.ErrLost)
		c.AwaitReady()
		runs := 0
		err := s.Lead(harness.Within(t, time.Minute), "e", func(context.Context, *node.Leadership) error {
			runs++
			if runs == 1 {
				clocks[i].Suspend(asleep)
			}
			return nil
		})
		if err != nil || runs != 2 {
			t.Errorf("lead: got %v after %d runs, want 2 of them, since the first had lost the leadership", err, runs)
		}
	})
}
