package membership

import (
	"context"
	"errors"
	"sync"
	"time"
)

const (
	lookupWait    = 5 * time.Second  // how long a round waits; the lookup then continues
	lookupTimeout = 25 * time.Second // below soughtAtMost, so that a slow answer counts for Sought
)

// errLate reports that a lookup is still in progress.
var errLate = errors.New("no answer yet")

// questions holds the host name lookups that are in progress or whose answers have not been
// collected. If a name server is down, the resolver asks the next one 5 s later, and does so for
// each search domain. The answer can then arrive long after the round that wanted it.
type questions struct {
	mu sync.Mutex           // guards m
	m  map[string]*question // by host name
}

type question struct {
	answered chan struct{} // closed when the fields below are set
	hosts    []string
	err      error
}

// resolveHost looks up the IP addresses of a host name. A lookup that takes longer than lookupWait
// continues, and the next caller gets its answer. Answers are not cached beyond that, because
// addresses change.
func (m *Membership) resolveHost(ctx context.Context, host string) ([]string, error) {
	m.names.mu.Lock()
	q := m.names.m[host]
	if q == nil {
		q = &question{answered: make(chan struct{})}
		m.names.m[host] = q
		// Stops with the answer, after lookupTimeout, or with ctx; Close waits for it.
		m.wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
			defer cancel()
			q.hosts, q.err = m.config.Lookup(ctx, host)
			close(q.answered)
		})
	}
	m.names.mu.Unlock()
	t := time.NewTimer(lookupWait)
	defer t.Stop()
	select {
	case <-q.answered:
	case <-t.C:
		return nil, errLate
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	m.names.mu.Lock()
	defer m.names.mu.Unlock()
	if m.names.m[host] == q {
		delete(m.names.m, host)
	}
	return q.hosts, q.err
}
