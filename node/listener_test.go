package node

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/transport/memnet"
)

// A grant learns promptly of its end or of a revoke request even if the notice was dropped before
// the grant arrived and a poll is pending. Other grants are unaffected.
func TestListener_ForgottenNoticeIsAskedFor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newMachine(t, memnet.New(memnet.Options{})).open(t, memAddr(0), func(c *Config) { c.Bootstrap = 1 })
		awaitReady(t, n)
		ctx, s := t.Context(), n.ShardAt(1)
		lock := func(name string) *Lock {
			l, err := s.Lock(ctx, name, nil)
			if err != nil {
				t.Fatalf("lock %q: %v", name, err)
			}
			return l
		}
		other, ended, asked := lock("other"), lock("ended"), lock("asked")
		time.Sleep(time.Second)
		resume := n.shardParts(1).sessions.SuspendNotices(ended.inner(), asked.inner())
		if err := s.ForceRelease(ctx, "ended", ended.Token()); err != nil {
			t.Fatal(err)
		}
		if err := s.RequestRevoke(ctx, "asked"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if forgotten := resume(); forgotten != 2 {
			t.Errorf("got %d notices before their grants, want 2", forgotten)
		}
		time.Sleep(50 * time.Millisecond)
		if err := ended.Check(); !errors.Is(err, ErrLost) || !isClosed(ended.Done()) {
			t.Errorf("the grant that ended: check %v, done %v, want ErrLost", err, isClosed(ended.Done()))
		}
		if err := asked.Check(); err != nil || !isClosed(asked.Revoked()) {
			t.Errorf("the grant that is asked for: check %v, revoked %v", err, isClosed(asked.Revoked()))
		}
		if err := other.Check(); err != nil || isClosed(other.Revoked()) {
			t.Errorf("the grant beside them: check %v, revoked %v", err, isClosed(other.Revoked()))
		}
		if err := s.RequestRevoke(ctx, "other"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond)
		if !isClosed(other.Revoked()) {
			t.Error("the listener does not hear of what comes later")
		}
	})
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
