package harness

import (
	"context"
	"errors"
	"time"

	"github.com/oarlock/oarlock/node"
)

// Held is a hold of any kind, with the functions that release it.
type Held struct {
	node.Hold
	Release     func(context.Context) error
	ReleaseCopy func(context.Context) error // releases a copy of the handle
}

// A HoldKind is one way to hold something in a shard.
type HoldKind struct {
	Name    string
	Shared  bool // several holders can coexist
	Fenced  bool // ForceRelease can name it
	Once    bool // a callback, which releases only once, by returning
	Acquire func(ctx context.Context, s *node.Shard, name string) (Held, error)
}

// HeldLock wraps the results of a call that acquires a lock.
func HeldLock(l *node.Lock, err error) (Held, error) {
	if err != nil {
		return Held{}, err
	}
	cp := *l
	return Held{l, l.Unlock, cp.Unlock}, nil
}

// HoldKinds returns every kind of hold that depends on a session, and the session itself.
func HoldKinds() []HoldKind {
	return []HoldKind{
		{Name: "Lock", Fenced: true, Acquire: func(ctx context.Context, s *node.Shard, name string) (Held, error) {
			return HeldLock(s.Lock(ctx, name, nil))
		}},
		{Name: "TryLock", Fenced: true, Acquire: func(ctx context.Context, s *node.Shard, name string) (Held, error) {
			return HeldLock(s.TryLock(ctx, name, nil))
		}},
		{Name: "RLock", Shared: true, Fenced: true, Acquire: func(ctx context.Context, s *node.Shard, name string) (Held, error) {
			return HeldLock(s.RLock(ctx, name, nil))
		}},
		{Name: "LockAll", Fenced: true, Acquire: func(ctx context.Context, s *node.Shard, name string) (Held, error) {
			return HeldLock(s.LockAll(ctx, []string{name, name + "-2"}, nil))
		}},
		{Name: "OwnSession", Fenced: true, Acquire: func(ctx context.Context, s *node.Shard, name string) (Held, error) {
			return HeldLock(s.Lock(ctx, name, &node.LockOptions{TTL: 3 * time.Second}))
		}},
		{Name: "Permit", Fenced: true, Acquire: func(ctx context.Context, s *node.Shard, name string) (Held, error) {
			p, err := s.Semaphore(ctx, name, 1, nil)
			if err != nil {
				return Held{}, err
			}
			cp := *p
			return Held{p, p.Release, cp.Release}, nil
		}},
		{Name: "Leadership", Fenced: true, Acquire: func(ctx context.Context, s *node.Shard, name string) (Held, error) {
			l, err := s.Campaign(ctx, name, nil)
			if err != nil {
				return Held{}, err
			}
			cp := *l
			return Held{l, l.Resign, cp.Resign}, nil
		}},
		{Name: "Run", Fenced: true, Once: true, Acquire: acquireRun},
		{Name: "Session", Shared: true, Acquire: func(ctx context.Context, s *node.Shard, _ string) (Held, error) {
			x, err := s.Session(ctx, 3*time.Second)
			if err != nil {
				return Held{}, err
			}
			return Held{x, x.Close, x.Close}, nil
		}},
	}
}

// ErrGivenUp ends a run without completing its job.
var ErrGivenUp = errors.New("given up")

// acquireRun starts a run that continues until it is released or lost, or until ctx ends.
func acquireRun(ctx context.Context, s *node.Shard, name string) (Held, error) {
	began, stop, ended := make(chan *node.Run), make(chan struct{}), make(chan error, 1)
	go func() { // stops when released, or when the run cannot begin
		_, err := s.RunOnce(ctx, name, nil, func(fctx context.Context, r *node.Run) ([]byte, error) {
			began <- r
			select {
			case <-stop:
			case <-fctx.Done():
			}
			return nil, ErrGivenUp
		})
		ended <- err
	}()
	select {
	case err := <-ended:
		return Held{}, err
	case r := <-began:
		return Held{Hold: r, Release: func(context.Context) error {
			close(stop)
			if err := <-ended; !errors.Is(err, ErrGivenUp) || errors.Is(err, node.ErrUnknown) || errors.Is(err, node.ErrNoQuorum) {
				return err
			}
			return nil
		}}, nil
	}
}
