package stress

import (
	"context"
	"errors"
	"time"

	"github.com/oarlock/oarlock/node"
)

// openSessions opens Count sessions.
func (m *member) openSessions(ctx context.Context, s *node.Shard, a args) (result, error) {
	m.sessions = make([]*node.Session, a.Count)
	return drive(ctx, args{Callers: 128, Count: a.Count}, func(ctx context.Context, _, i int) (err error) {
		m.sessions[i], err = s.Session(ctx, 0)
		return err
	})
}

// closeSessions closes the sessions, and counts those that were still valid.
func (m *member) closeSessions(ctx context.Context, _ *node.Shard, _ args) (result, error) {
	var live []*node.Session
	for _, x := range m.sessions {
		if x.Check() == nil {
			live = append(live, x)
		}
	}
	m.sessions = nil
	if len(live) == 0 {
		return result{}, nil
	}
	return drive(ctx, args{Callers: 128, Count: len(live)}, func(ctx context.Context, _, i int) error {
		if err := live[i].Close(ctx); !errors.Is(err, node.ErrLost) {
			return err
		}
		return nil // The loss is counted as harm.
	})
}

// endSession closes a session with Count ephemeral records, and waits until a watch has seen them
// deleted. Worst is the slowest write to the shard meanwhile, and Other the number of revisions.
func endSession(ctx context.Context, s *node.Shard, a args) (result, error) {
	ctx, cancel := context.WithTimeout(ctx, scenarioTimeout)
	defer cancel()
	x, err := s.Session(ctx, 0)
	if err != nil {
		return result{}, err
	}
	filled, err := fillWith(ctx, s.In(x), a, func() *node.PutOptions { return &node.PutOptions{Ephemeral: true} })
	if err != nil {
		return result{}, err
	}
	stop, began := probe(s), time.Now()
	r := result{Count: a.Count}
	err = x.Close(ctx)
	if err == nil {
		r.Other, err = awaitDeletes(ctx, s, a, node.Revision(filled.Other))
	}
	r.Took, r.Worst = time.Since(began), stop().Worst
	return r, err
}

// endLocks closes a session with Count locks.
func endLocks(ctx context.Context, s *node.Shard, a args) (result, error) {
	x, err := s.Session(ctx, 0)
	if err != nil {
		return result{}, err
	}
	held := s.In(x)
	if _, err := drive(ctx, args{Callers: 128, Count: a.Count}, func(ctx context.Context, _, i int) error {
		_, err := held.Lock(ctx, key(a.Prefix, i), nil)
		return err
	}); err != nil {
		return result{}, err
	}
	began := time.Now()
	err = x.Close(ctx)
	return result{Count: a.Count, Took: time.Since(began)}, err
}

// lock takes a lock until unlock.
func (m *member) lock(ctx context.Context, s *node.Shard, a args) (_ result, err error) {
	m.held, err = s.Lock(ctx, a.Prefix, nil)
	return result{}, err
}

// unlock releases the lock. Count is 1 if it was still held.
func (m *member) unlock(ctx context.Context, _ *node.Shard, _ args) (result, error) {
	if m.held.Check() != nil {
		return result{}, nil
	}
	return result{Count: 1}, m.held.Unlock(ctx)
}

// queue has Count callers wait for one lock, and each release it at once.
func queue(ctx context.Context, s *node.Shard, a args) (result, error) {
	return drive(ctx, args{Callers: a.Count, Count: a.Count}, func(ctx context.Context, _, _ int) error {
		l, err := s.Lock(ctx, a.Prefix, nil)
		if err != nil {
			return err
		}
		return l.Unlock(ctx)
	})
}

// runJobs runs Count jobs that do nothing.
func runJobs(ctx context.Context, s *node.Shard, a args) (result, error) {
	return drive(ctx, args{Callers: 64, Count: a.Count}, func(ctx context.Context, _, i int) error {
		_, err := s.RunOnce(ctx, key(a.Prefix, i), &node.JobOptions{Keep: time.Hour}, func(context.Context, *node.Run) ([]byte, error) { return nil, nil })
		return err
	})
}
