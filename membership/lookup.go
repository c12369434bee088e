package membership

import (
	"context"
	"errors"
	"sync"
	"time"
)

const (
	lookupWait    = 5 * time.Second  // how long a round waits; the lookup then continues
	lookupTimeout = 25 * time.Second // below maxSeedWait, so that a slow answer counts for Sought
)

// errPending reports that a lookup is still in progress.
var errPending = errors.New("no answer yet")

// pendingLookups holds the host name lookups that are in progress or whose answers have not been
// collected. If a name server is down, the resolver asks the next one 5 s later, and does so for
// each search domain. The answer can then arrive long after the round that wanted it.
type pendingLookups struct {
	mu     sync.Mutex // guards byHost
	byHost map[string]*hostLookup
}

// A hostLookup is one DNS query. Its result may be read only after done is closed.
type hostLookup struct {
	done  chan struct{} // closed when the fields below are set
	hosts []string
	err   error
}

// resolveHost looks up the IP addresses of a host name. A lookup that takes longer than lookupWait
// continues, and the next caller gets its answer. Answers are not cached beyond that, because
// addresses change.
func (m *Membership) resolveHost(ctx context.Context, host string) ([]string, error) {
	m.lookups.mu.Lock()
	lookup := m.lookups.byHost[host]
	if lookup == nil {
		lookup = &hostLookup{done: make(chan struct{})}
		m.lookups.byHost[host] = lookup
		// Stops with the answer, after lookupTimeout, or with ctx; Close waits for it.
		m.wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
			defer cancel()
			lookup.hosts, lookup.err = m.config.Lookup(ctx, host)
			close(lookup.done)
		})
	}
	m.lookups.mu.Unlock()
	t := time.NewTimer(lookupWait)
	defer t.Stop()
	select {
	case <-lookup.done:
	case <-t.C:
		return nil, errPending
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	m.lookups.mu.Lock()
	defer m.lookups.mu.Unlock()
	if m.lookups.byHost[host] == lookup {
		delete(m.lookups.byHost, host)
	}
	return lookup.hosts, lookup.err
}
