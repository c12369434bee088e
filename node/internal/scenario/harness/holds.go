package harness

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// WantErr checks that errors.Is(got, want).
func WantErr(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// MustLock acquires a lock in the implicit session, or fails the test.
func MustLock(t *testing.T, s *node.Shard, name string) *node.Lock {
	t.Helper()
	l, err := s.Lock(Within(t, 30*time.Second), name, nil)
	if err != nil {
		t.Fatalf("lock %q: %v", name, err)
	}
	return l
}

// LockFor acquires a lock in a session of its own with the given TTL, or fails the test.
func LockFor(t *testing.T, s *node.Shard, name string, ttl time.Duration) *node.Lock {
	t.Helper()
	l, err := s.Lock(Within(t, time.Minute), name, &node.LockOptions{TTL: ttl})
	if err != nil {
		t.Fatalf("lock %q: %v", name, err)
	}
	return l
}

// FreeAfter waits for the lock and releases it. It returns the time from since to the grant.
func FreeAfter(t *testing.T, c *nodetest.Cluster, s *node.Shard, name string, since time.Time) time.Duration {
	t.Helper()
	l, err := s.Lock(Within(t, 5*time.Minute), name, &node.LockOptions{TTL: time.Minute})
	took := time.Since(since)
	if err != nil {
		t.Errorf("lock %q after its holder's death: %v", name, err)
		return took
	}
	c.Track(name, l)
	if err := l.Unlock(t.Context()); err != nil {
		t.Errorf("unlock: %v", err)
	}
	return took
}

// WantLost checks that the hold is lost at most limit after since, and returns how long that took.
func WantLost(t *testing.T, what string, h node.Hold, since time.Time, limit time.Duration) time.Duration {
	t.Helper()
	select {
	case <-h.Done():
	case <-time.After(limit + time.Minute):
	}
	took := time.Since(since)
	if took > limit {
		t.Errorf("%s: lost after %v, want at most %v", what, took, limit)
	}
	if err := h.Check(); !errors.Is(err, node.ErrLost) {
		time.Sleep(limit / 10) // Done comes a little early
		WantErr(t, what+": check after the loss", h.Check(), node.ErrLost)
	}
	return took
}

// IsDone reports whether the hold's Done channel is closed.
func IsDone(h node.Hold) bool {
	select {
	case <-h.Done():
		return true
	default:
		return false
	}
}

// JobResult returns a job function that completes with the result r.
func JobResult(r string) func(context.Context, *node.Run) ([]byte, error) {
	return func(context.Context, *node.Run) ([]byte, error) { return []byte(r), nil }
}

// MustRun runs a job that has not been completed before, or fails the test.
func MustRun(t *testing.T, s *node.Shard, job string, o *node.JobOptions) {
	t.Helper()
	if got, err := s.RunOnce(Within(t, time.Minute), job, o, JobResult("of "+job)); err != nil || string(got) != "of "+job {
		t.Fatalf("run %q: got %q, %v", job, got, err)
	}
}

// JobsOf returns the jobs under the prefix by name, and checks that they are listed in order.
func JobsOf(t *testing.T, s *node.Shard, prefix string) map[string]node.JobInfo {
	t.Helper()
	jobs := map[string]node.JobInfo{}
	last := ""
	for j, err := range s.Jobs(Within(t, time.Minute), prefix) {
		if err != nil {
			t.Fatalf("list jobs: %v", err)
		}
		if j.Name <= last {
			t.Errorf("%q is listed after %q", j.Name, last)
		}
		last = j.Name
		jobs[j.Name] = j
	}
	return jobs
}
