package task

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// shutdownReserve is the part of a long deadline that is left to the later steps of a shutdown.
const shutdownReserve = 10 * time.Second

// leftovers are the runs of a set on this node that have outlasted their holders, because they have
// detached or were lost. The key's next run on this node waits for its leftover, and so does a stop of
// the node.
type leftovers struct {
	emptied syncx.Notifier

	mu   sync.Mutex // guards the fields below; taken after supervisor.mu
	runs map[string]*run
	// since is when the node began to wait, or when the newest run was added after that. It is zero until
	// the node stops.
	since time.Time
}

// add adds a run, unless it has ended.
func (l *leftovers) add(r *run) {
	r.supervisor.mu.Lock()
	defer r.supervisor.mu.Unlock()
	if r.phase == ended {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.runs == nil {
		l.runs = map[string]*run{}
	}
	l.runs[r.supervisor.key] = r
	if !l.since.IsZero() {
		l.since = time.Now()
	}
}

func (l *leftovers) remove(r *run) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.runs[r.supervisor.key] != r {
		return
	}
	delete(l.runs, r.supervisor.key)
	if len(l.runs) == 0 {
		l.runs = nil
		l.emptied.Notify()
	}
}

// of returns the leftover of a key, or nil.
func (l *leftovers) of(key string) *run {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.runs[key]
}

func (l *leftovers) keys() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.runs))
}

// waited returns for how long the node's stop has waited for the newest run.
func (l *leftovers) waited() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.since.IsZero() {
		l.since = time.Now()
	}
	return time.Since(l.since)
}

// awaitLeftovers gives the leftovers their time when the node stops, or more if the deadline of ctx
// allows it. Successive calls share that time.
func (s *localSet) awaitLeftovers(ctx context.Context) error {
	for {
		emptied := s.leftovers.emptied.Next()
		err := s.checkLeftovers()
		left := s.stopTimes().total() - s.leftovers.waited()
		if deadline, ok := ctx.Deadline(); ok {
			left = max(left, time.Until(deadline)-shutdownReserve)
		}
		if err == nil || left <= 0 || !syncx.SleepOrWake(ctx, emptied, left) {
			return err
		}
	}
}

// checkLeftovers returns an error that names a leftover, if there is any.
func (s *localSet) checkLeftovers() error {
	keys := s.leftovers.keys()
	if len(keys) == 0 {
		return nil
	}
	return fmt.Errorf("task set %q: callbacks are still running for %d keys, such as %.100q", s.name, len(keys), slices.Min(keys))
}
