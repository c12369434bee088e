package node_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Every kind of hold follows the Hold contract from grant to release. Tokens rise across kinds, and
// a guarded write succeeds while held and is fenced afterwards. A release with a cancelled context
// returns that error and can be repeated. Of a hundred concurrent releases through the handle and
// its copies, one returns nil and the rest ErrNotHeld. Done and Context end, and the next holder
// gets the grant at once, unaffected by further releases of the old handle.
//
// See https://github.com/apache/curator/issues/1193.
func TestHold_Conformance(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		i := harness.Others(c, c.AwaitOwner(1))[0]
		a, b := c.Node(i).ShardAt(1), c.Node(c.AwaitOwner(1)).ShardAt(1)
		ctx := t.Context()
		var last node.Token
		for _, k := range harness.HoldKinds() {
			h, err := k.Acquire(ctx, a, "x")
			if err != nil {
				t.Fatalf("%s: %v", k.Name, err)
			}
			if h.Token() <= last {
				t.Errorf("%s: token %d after %d", k.Name, h.Token(), last)
			}
			if err := h.Check(); err != nil || harness.IsDone(h) {
				t.Errorf("%s: check %v, done %v", k.Name, err, harness.IsDone(h))
			}
			if _, err := a.Guarded(h.Hold).Put(ctx, "k", []byte(k.Name), nil); err != nil {
				t.Errorf("%s: guarded put: %v", k.Name, err)
			}
			hctx := h.Context(ctx)
			releaseOnce(t, k, h)
			harness.WantErr(t, k.Name+": check after release", h.Check(), node.ErrNotHeld)
			if cause := context.Cause(hctx); !errors.Is(cause, node.ErrNotHeld) || !harness.IsDone(h) {
				t.Errorf("%s after release: cause %v, done %v", k.Name, cause, harness.IsDone(h))
			}
			harness.WantErr(t, k.Name+": cause of a late context", context.Cause(h.Context(ctx)), node.ErrNotHeld)
			next := mustBeFree(t, k, b, "x")
			if next.Token() <= h.Token() {
				t.Errorf("%s: the next token is %d after %d", k.Name, next.Token(), h.Token())
			}
			if !k.Once {
				harness.WantErr(t, k.Name+": release after another has it", h.Release(ctx), node.ErrNotHeld)
			}
			_, err = a.Guarded(h.Hold).Put(ctx, "k", []byte("late"), nil)
			harness.WantErr(t, k.Name+": put guarded by a released hold", err, node.ErrFenced)
			if _, err := b.Guarded(next.Hold).Put(ctx, "k", nil, nil); err != nil || next.Check() != nil {
				t.Errorf("%s: the next holder: put %v, check %v", k.Name, err, next.Check())
			}
			last = next.Token()
			if err := next.Release(ctx); err != nil {
				t.Errorf("%s: release of the next: %v", k.Name, err)
			}
		}
	})
}

// A hold that is released with a cancelled context, as a deferred call in a cancelled request does,
// ends locally at once and is free for others soon after.
func TestHolds_ReleasedWithACancelledCtx(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(time.Hour)}, func(t *testing.T, c *nodetest.Cluster) {
		i := harness.Others(c, c.AwaitOwner(1))[0]
		a, b := c.Node(i).ShardAt(1), c.Node(c.AwaitOwner(1)).ShardAt(1)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		for _, k := range harness.HoldKinds() {
			if k.Once {
				continue
			}
			h, err := k.Acquire(t.Context(), a, k.Name)
			if err != nil {
				t.Fatalf("%s: %v", k.Name, err)
			}
			harness.WantErr(t, k.Name+": release with a cancelled ctx", h.Release(ctx), context.Canceled)
			harness.WantErr(t, k.Name+": check after it", h.Check(), node.ErrNotHeld)
			if err := h.Release(t.Context()); err != nil {
				t.Errorf("%s: release again at once: %v", k.Name, err)
			}
			harness.WantErr(t, k.Name+": release once more", h.Release(t.Context()), node.ErrNotHeld)
			next, err := k.Acquire(harness.Within(t, time.Second), b, k.Name)
			if err != nil {
				t.Fatalf("%s after a release with a cancelled ctx: %v", k.Name, err)
			}
			if err := next.Release(t.Context()); err != nil {
				t.Errorf("%s: release of the next: %v", k.Name, err)
			}
		}
	})
}

// A hold is released even if the context passed to the release ended with another hold, as in a
// callback of Own. That context's cause says nothing about this hold.
func TestHolds_ReleasedWithTheCtxOfAnother(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(time.Hour)}, func(t *testing.T, c *nodetest.Cluster) {
		i := harness.Others(c, c.AwaitOwner(1))[0]
		a, b := c.Node(i).ShardAt(1), c.Node(c.AwaitOwner(1)).ShardAt(1)
		for _, lost := range []bool{false, true} {
			for _, k := range harness.HoldKinds() {
				if k.Once {
					continue
				}
				other := harness.LockFor(t, a, "other", 2*time.Second)
				ctx := other.Context(t.Context())
				name := fmt.Sprint(k.Name, lost)
				h, err := k.Acquire(t.Context(), a, name)
				if err != nil {
					t.Fatalf("%s: %v", name, err)
				}
				if lost && k.Name != "OwnSession" && k.Name != "Session" { // which have a short TTL
					c.Isolate(i)
					<-other.Done()
					c.Heal()
				} else if err := other.Unlock(t.Context()); err != nil {
					t.Fatal(err)
				}
				<-ctx.Done()
				if err := h.Release(ctx); errors.Is(err, node.ErrLost) || errors.Is(err, node.ErrNotHeld) {
					t.Errorf("%s: released with the ctx of another: got %v, which says that it was over", name, err)
				}
				harness.WantErr(t, name+": check after it", h.Check(), node.ErrNotHeld)
				time.Sleep(3 * time.Second)
				if err := mustBeFree(t, k, b, name).Release(t.Context()); err != nil {
					t.Errorf("%s: release of the next: %v", name, err)
				}
			}
		}
	})
}

// releaseOnce releases a hold a hundred times at once: one succeeds.
func releaseOnce(t *testing.T, k harness.HoldKind, h harness.Held) {
	t.Helper()
	if k.Once {
		if err := h.Release(t.Context()); err != nil {
			t.Errorf("%s: release: %v", k.Name, err)
		}
		return
	}
	var wg sync.WaitGroup
	errs := make(chan error, 100)
	for n := range cap(errs) {
		release := h.Release
		if n%2 == 1 {
			release = h.ReleaseCopy
		}
		wg.Go(func() { errs <- release(t.Context()) }) // stops when it is released
	}
	wg.Wait()
	close(errs)
	done := 0
	for err := range errs {
		if err == nil {
			done++
		} else {
			harness.WantErr(t, k.Name+": release beside others", err, node.ErrNotHeld)
		}
	}
	if done != 1 {
		t.Errorf("%s: %d of 100 releases at once succeeded, want 1", k.Name, done)
	}
}

// Every kind of partitioned hold, and an Ownership, reports its loss by the local clock before
// anybody else is granted it. The loss is final: contexts end with ErrLost, guarded writes are
// fenced, and a release returns ErrLost at once without affecting the next holder.
//
// See https://github.com/etcd-io/etcd/issues/5571.
func TestHold_Conformance_Loss(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		for _, at := range []string{"Other", "Owner"} {
			owner := c.AwaitOwner(1)
			i := owner
			if at == "Other" {
				i = harness.Others(c, owner)[0]
			}
			s, other := c.Node(i).ShardAt(1), c.Node(harness.Others(c, owner, i)[0]).ShardAt(1)
			lost := map[string]harness.Held{}
			ctxs := map[string]context.Context{}
			for _, k := range harness.HoldKinds() {
				h, err := k.Acquire(t.Context(), s, at+k.Name)
				if err != nil {
					t.Fatalf("%s: %v", k.Name, err)
				}
				if !k.Shared {
					c.Track(at+k.Name, h.Hold)
				}
				lost[k.Name], ctxs[k.Name] = h, h.Context(t.Context())
			}
			if o, ok := s.Owned(); ok {
				lost["Ownership"], ctxs["Ownership"] = harness.Held{Hold: o}, o.Context(t.Context())
			}
			c.Isolate(i)
			next := map[string]harness.Held{}
			for _, k := range harness.HoldKinds() {
				acquire := k.Acquire
				if k.Name == "TryLock" {
					acquire = harness.HoldKinds()[0].Acquire // which waits
				}
				h, err := acquire(harness.Within(t, time.Minute), other, at+k.Name)
				if err != nil {
					t.Fatalf("%s for the next: %v", k.Name, err)
				}
				if err := lost[k.Name].Check(); !k.Shared && !errors.Is(err, node.ErrLost) {
					t.Errorf("%s: check when the next has it: got %v, want ErrLost", k.Name, err)
				}
				if !k.Shared {
					c.Track(at+k.Name, h.Hold)
				}
				next[k.Name] = h
			}
			time.Sleep(6 * time.Second)
			for name, h := range lost {
				wantLost(ctxs[name], t, at+" "+name, h)
			}
			c.Heal()
			c.AwaitReady()
			for name, h := range lost {
				_, err := s.Guarded(h.Hold).Put(harness.Within(t, 10*time.Second), "k", nil, nil)
				harness.WantErr(t, name+": put guarded by a lost hold", err, node.ErrFenced)
			}
			for name, h := range next {
				if err := h.Check(); err != nil {
					t.Errorf("%s: the next holder: %v", name, err)
				}
				if err := h.Release(t.Context()); err != nil {
					t.Errorf("%s: release of the next: %v", name, err)
				}
			}
		}
	})
}

// wantLost fails unless a hold is lost, and says so at once.
func wantLost(ctx context.Context, t *testing.T, what string, h harness.Held) {
	t.Helper()
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	harness.WantErr(t, what+": check", h.Check(), node.ErrLost)
	if !harness.IsDone(h) || !errors.Is(context.Cause(ctx), node.ErrLost) || !errors.Is(context.Cause(h.Context(t.Context())), node.ErrLost) {
		t.Errorf("%s: done %v, cause %v, want ErrLost", what, harness.IsDone(h), context.Cause(ctx))
	}
	began := time.Now()
	switch {
	case h.ReleaseCopy != nil:
		harness.WantErr(t, what+": release after loss", h.Release(t.Context()), node.ErrLost)
		harness.WantErr(t, what+": release of a copy after loss, with a cancelled ctx", h.ReleaseCopy(cancelled), node.ErrLost)
	case h.Release != nil: // a run
		if err := h.Release(t.Context()); err != nil {
			t.Errorf("%s: end of a lost run: %v", what, err)
		}
	}
	if took := time.Since(began); took != 0 {
		t.Errorf("%s: releases after loss took %v, want no network", what, took)
	}
}

// A release without a quorum fails, and once it was sent the hold is no longer valid. Repeating it
// later takes effect at once; otherwise the name is freed when the session ends. This holds for
// every kind of hold, on the owner and elsewhere.
//
// See https://github.com/apache/curator/issues/1193.
func TestHold_ReleaseWithoutQuorumCanBeRepeated(t *testing.T) {
	const ttl = 8 * time.Second
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(ttl)}, func(t *testing.T, c *nodetest.Cluster) {
		for _, at := range []string{"Other", "Owner"} {
			for _, repeat := range []bool{true, false} {
				owner := c.AwaitOwner(1)
				i := owner
				if at == "Other" {
					i = harness.Others(c, owner)[0]
				}
				s, other := c.Node(i).ShardAt(1), c.Node(harness.Others(c, owner, i)[0]).ShardAt(1)
				holds := map[string]harness.Held{}
				for _, k := range harness.HoldKinds() {
					if k.Once {
						continue
					}
					h, err := k.Acquire(t.Context(), s, at+k.Name)
					if err != nil {
						t.Fatalf("%s: %v", k.Name, err)
					}
					holds[k.Name] = h
				}
				c.Isolate(i)
				cut := time.Now()
				var wg sync.WaitGroup
				for name, h := range holds {
					wg.Go(func() { // stops after a second
						err := h.Release(harness.Within(t, time.Second))
						if !errors.Is(err, node.ErrUnknown) && !errors.Is(err, node.ErrNoQuorum) {
							t.Errorf("%s: release without a majority: got %v, want ErrUnknown or ErrNoQuorum", name, err)
						}
						harness.WantErr(t, name+": check after it", h.Check(), node.ErrNotHeld)
					})
				}
				wg.Wait()
				if repeat {
					c.Heal()
				}
				for _, k := range harness.HoldKinds() {
					h, ok := holds[k.Name]
					if !ok {
						continue
					}
					if repeat {
						if err := h.Release(harness.Within(t, 10*time.Second)); err != nil {
							t.Errorf("%s: release again: %v", k.Name, err)
						}
						next := mustBeFree(t, k, other, at+k.Name)
						if err := next.Release(t.Context()); err != nil {
							t.Errorf("%s: release of the next: %v", k.Name, err)
						}
						continue
					}
					if k.Name == "TryLock" {
						k = harness.HoldKinds()[0]
					}
					next, err := k.Acquire(harness.Within(t, time.Minute), other, at+k.Name)
					if err != nil {
						t.Fatalf("%s: nobody released it again: %v", k.Name, err)
					}
					if took := time.Since(cut); took > ttl+10*time.Second {
						t.Errorf("%s: free %v after the holder was cut off, TTL %v", k.Name, took, ttl)
					}
					if err := next.Release(t.Context()); err != nil {
						t.Errorf("%s: release of the next: %v", k.Name, err)
					}
				}
				c.Heal()
				c.AwaitReady()
			}
		}
	})
}

// The zero value of every kind of hold is not held and is safe to use.
func TestHold_Zero(t *testing.T) {
	for _, h := range []node.Hold{&node.Lock{}, &node.Permit{}, &node.Leadership{}, &node.Run{}, &node.Session{}, node.Ownership{}} {
		if h.Token() != 0 || !errors.Is(h.Check(), node.ErrNotHeld) || !harness.IsDone(h) || context.Cause(h.Context(t.Context())) == nil {
			t.Errorf("%T: got token %d, check %v, done %v", h, h.Token(), h.Check(), harness.IsDone(h))
		}
	}
	for name, err := range map[string]error{
		"Unlock": (&node.Lock{}).Unlock(t.Context()), "Release": (&node.Permit{}).Release(t.Context()), "Resign": (&node.Leadership{}).Resign(t.Context()),
		"Proclaim": (&node.Leadership{}).Proclaim(t.Context(), nil), "Transfer": (&node.Leadership{}).Transfer(t.Context(), "x"), "Close": (&node.Session{}).Close(t.Context()),
	} {
		if !errors.Is(err, node.ErrNotHeld) {
			t.Errorf("%s of a zero value: got %v, want ErrNotHeld", name, err)
		}
	}
}

// Context returns one context per parent, so a leader that calls it for each piece of work does not
// accumulate contexts.
func TestHold_Context_SameParent(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		for _, k := range harness.HoldKinds() {
			h, err := k.Acquire(t.Context(), c.Node(0).ShardAt(1), k.Name)
			if err != nil {
				t.Fatalf("%s: %v", k.Name, err)
			}
			other, cancel := context.WithCancel(t.Context())
			first, second := h.Context(t.Context()), h.Context(other)
			if h.Context(t.Context()) != first || h.Context(other) != second || first == second {
				t.Errorf("%s: want one context for each parent", k.Name)
			}
			cancel()
			<-second.Done()
			if first.Err() != nil {
				t.Errorf("%s: a context ended with another one's parent", k.Name)
			}
			if err := h.Release(t.Context()); err != nil {
				t.Errorf("%s: release: %v", k.Name, err)
			}
			if got := context.Cause(first); !errors.Is(got, node.ErrNotHeld) {
				t.Errorf("%s: cause after the release: got %v, want ErrNotHeld", k.Name, got)
			}
		}
	})
}
