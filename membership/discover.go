package membership

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// discoverEntry is the Seed.Entry under which failures of Config.Discover are reported.
	discoverEntry   = "Discover"
	discoverTimeout = 30 * time.Second
	// The pause between calls doubles up to these limits, because cloud APIs are rate-limited.
	discoverSearchingInterval = 4 * time.Second // while the node is alone or has no cluster
	discoverInterval          = 15 * time.Second
)

var (
	errDiscoverPending = errors.New("the first call has not returned yet")
	errDiscoverEmpty   = errors.New("the answer has no addresses")
	errDiscoverTimeout = errors.New("the call has not returned within " + discoverTimeout.String())
)

// startDiscovery calls Config.Discover, if it is set, until ctx ends.
func (m *Membership) startDiscovery(ctx context.Context) {
	if m.config.Discover == nil {
		return
	}
	m.seeds.changed, m.seeds.discoverErr = make(chan struct{}, 1), errDiscoverPending
	m.wg.Go(func() { // Stops when ctx ends. Close waits for it.
		for pause := aloneInterval; ctx.Err() == nil; pause *= 2 {
			m.discover(ctx)
			pause = min(pause, discoverInterval)
			if m.alone() || m.Self().Cluster == "" {
				pause = min(pause, discoverSearchingInterval)
			}
			select {
			case <-time.After(pause - rand.N(pause/5)):
			case <-ctx.Done():
			}
		}
	})
}

// discover calls Config.Discover once and records the result.
func (m *Membership) discover(ctx context.Context) {
	call, cancel := context.WithTimeout(ctx, discoverTimeout)
	defer cancel()
	var addrs []string
	result := make(chan error, 1)
	// Stops when Discover returns. Close does not wait for it, because some clients take no context.
	go func() {
		var err error
		addrs, err = m.config.Discover(call)
		result <- err
	}()
	for overdue := time.After(discoverTimeout); ; {
		select {
		case err := <-result:
			m.seeds.recordDiscovery(addrs, err)
			return
		case <-overdue:
			m.seeds.recordDiscovery(nil, errDiscoverTimeout)
		case <-ctx.Done():
			return
		}
	}
}

// recordDiscovery records a result of Config.Discover. Without addresses, the former ones stay.
func (r *seedResults) recordDiscovery(addrs []string, err error) {
	addrs = slices.Compact(slices.Sorted(slices.Values(addrs)))
	if err == nil && len(addrs) == 0 {
		err = errDiscoverEmpty
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.discoverErr = err
	answered := r.answered || err == nil
	if len(addrs) > 0 && (answered != r.answered || !slices.Equal(addrs, r.discovered)) {
		r.discovered, r.answered = addrs, answered
		signal(r.changed)
	}
}

// currentSeeds returns the entries to try now, and forgets the results of all others. The list is
// complete unless Config.Discover has yet to supply addresses without an error.
func (m *Membership) currentSeeds() (entries []string, complete bool) {
	r := &m.seeds
	r.mu.Lock()
	defer r.mu.Unlock()
	entries = r.entriesLocked(m.config.Join)
	inUse := map[string]bool{}
	for _, entry := range entries {
		inUse[entry] = true
		for _, addr := range r.lookups[entry].addrs {
			inUse[addr] = true
		}
	}
	maps.DeleteFunc(r.lookups, func(entry string, _ seedLookup) bool { return !inUse[entry] })
	maps.DeleteFunc(r.joins, func(addr string, _ error) bool { return !inUse[addr] })
	return entries, m.config.Discover == nil || r.answered
}

// entriesLocked returns the fixed seeds, followed by the other discovered ones.
func (r *seedResults) entriesLocked(fixed []string) []string {
	entries := slices.Clone(fixed)
	for _, entry := range r.discovered {
		if !slices.Contains(fixed, entry) {
			entries = append(entries, entry)
		}
	}
	return entries
}
