package membership

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

// How often the node looks for other nodes, and the limits of one round.
const (
	aloneInterval    = time.Second
	rejoinInterval   = 15 * time.Second
	maxTargets       = 64 // addresses in one round, of Config.Join or of others
	maxFailedTargets = 16 // addresses of failed members in one round
	maxParallel      = 8
	maxSeedWait      = 30 * time.Second // wait for seeds that do not resolve or answer
)

// rejoinLoop contacts the addresses of nodes that are not known to be up, until ctx ends.
// memberlist does not retry dead members, so without this a partition would never heal. The seeds
// in Config.Join have priority and are retried constantly, because most other addresses may be
// permanently dead and an unanswered attempt takes seconds.
func (m *Membership) rejoinLoop(ctx context.Context) {
	var peers peerBackoff
	busy := make(chan struct{}, 1) // holds an element while rejoinFailed runs
	var began time.Time            // of the first round with all seeds
	seedsTried := false
	for ctx.Err() == nil {
		m.table.prune(time.Now())
		// The peak count of live members is updated only by add. This call changes no count, but
		// lets a peak that is older than peakMemory expire.
		m.gossip.transport.live.add(0)
		var incomplete atomic.Bool
		entries, complete := m.currentSeeds()
		if complete && began.IsZero() {
			began = time.Now()
		}
		seeds := m.resolve(ctx, entries, &incomplete)
		select {
		case busy <- struct{}{}:
			m.wg.Go(func() {
				// Stops with ctx, or after one round, which the timeouts of lookups and streams
				// bound. Close waits for it.
				defer func() { <-busy }()
				m.rejoinFailed(ctx, &peers, seeds)
			})
		default:
		}
		m.join(ctx, seeds, &incomplete)
		searchOver := complete && (!incomplete.Load() || time.Since(began) > maxSeedWait)
		if !seedsTried && searchOver {
			seedsTried = true
			close(m.seedsTried)
		}
		m.awaitNextRound(ctx, complete && !seedsTried)
	}
}

// rejoinFailed tries the last addresses of members that went down, and Config.Peers when they are
// due. It skips seeds, which rejoinLoop tries.
func (m *Membership) rejoinFailed(ctx context.Context, peers *peerBackoff, seeds []string) {
	gone := m.failedTargets()
	if peers.due(time.Now(), m.alone()) {
		for _, addr := range m.resolve(ctx, m.config.Peers(), nil) {
			gone = append(gone, formatTarget(m.table.clusterID(), addr))
		}
	}
	gone = slices.DeleteFunc(gone, func(x string) bool {
		_, addr := parseTarget(x)
		return slices.Contains(seeds, addr)
	})
	slices.Sort(gone)
	m.join(ctx, slices.Compact(gone), nil)
}

// A peerBackoff decides when Config.Peers are tried. While other nodes are up, rounds are rare and
// every round tries them. While the node is alone, the interval grows to rejoinInterval, because
// most of these addresses may be permanently dead.
type peerBackoff struct {
	last time.Time
	wait time.Duration
}

func (p *peerBackoff) due(now time.Time, alone bool) bool {
	switch {
	case !alone:
		p.wait = 0
	case now.Sub(p.last) < p.wait:
		return false
	default:
		p.wait = min(max(2*p.wait, aloneInterval), rejoinInterval)
	}
	p.last = now
	return true
}

// awaitNextRound waits between two rounds. The wait is short while the node is alone or Sought is
// still open, and ends early if the node becomes alone or the seeds change.
func (m *Membership) awaitNextRound(ctx context.Context, seedsPending bool) {
	start := time.Now()
	long := rejoinInterval*4/5 + rand.N(rejoinInterval*2/5)
	for {
		changed := m.table.changes()
		interval := long
		if seedsPending || m.alone() {
			interval = aloneInterval
		}
		select {
		case <-changed:
		case <-m.seeds.changed:
			return
		case <-time.After(time.Until(start.Add(interval))):
			return
		case <-ctx.Done():
			return
		}
	}
}

func (m *Membership) alone() bool { return !m.table.anyPeerUp() }

// failedTargets returns the last addresses of a random sample of the members that are down. The
// sample is small in a large cluster, where many nodes take one and each exchange lists all members.
func (m *Membership) failedTargets() (targets []string) {
	_, down := m.table.peers()
	rand.Shuffle(len(down), func(i, j int) { down[i], down[j] = down[j], down[i] })
	limit := m.tuning().failedTargets
	for _, p := range down {
		if len(targets) < limit && m.config.Redial(p.id) {
			targets = append(targets, p.target)
		}
	}
	return targets
}

// resolve replaces each DNS name with all its addresses. If a name cannot be resolved, resolve sets
// incomplete, unless that is nil, and the next round tries again.
func (m *Membership) resolve(ctx context.Context, targets []string, incomplete *atomic.Bool) []string {
	targets = slices.Compact(slices.Sorted(slices.Values(targets)))
	var mu sync.Mutex // guards addrs
	var addrs []string
	forEachParallel(targets, func(target string) {
		found, err := m.lookup(ctx, target)
		if incomplete != nil { // The targets are seeds.
			m.seeds.recordLookup(target, found, err)
			if err != nil {
				incomplete.Store(true)
			}
		}
		mu.Lock()
		defer mu.Unlock()
		addrs = append(addrs, found...)
	})
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

func (m *Membership) lookup(ctx context.Context, target string) ([]string, error) {
	host, port, err := net.SplitHostPort(target)
	if err != nil {
		return nil, err // not from Config.Join, which was validated
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return []string{target}, nil
	}
	hosts, err := m.resolveHost(ctx, host)
	if err != nil {
		m.log.Debug("cannot resolve an address to find members at", "addr", target, "err", err)
		return nil, err
	}
	addrs := make([]string, 0, len(hosts))
	for _, h := range hosts {
		addrs = append(addrs, net.JoinHostPort(h, port))
	}
	return addrs, nil
}

// join exchanges members at every address except this node's own and those of members that are up.
// An address from formatTarget reaches only its intended recipient. If an address may have a node
// but could not be reached, join sets incomplete, unless that is nil.
func (m *Membership) join(ctx context.Context, addrs []string, incomplete *atomic.Bool) {
	up, _ := m.table.peers()
	known := append(up, m.Self().Addr, m.config.Transport.Addr())
	addrs = slices.DeleteFunc(slices.Clone(addrs), func(x string) bool {
		_, a := parseTarget(x)
		return slices.Contains(known, a)
	})
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	if incomplete != nil && m.seeds.untriedFirst(addrs) > maxTargets {
		incomplete.Store(true)
	}
	forEachParallel(addrs[:min(len(addrs), maxTargets)], func(addr string) {
		if ctx.Err() != nil {
			return
		}
		err := m.gossip.join(addr)
		if incomplete != nil { // The addresses are seeds.
			m.seeds.recordJoin(addr, err)
		}
		if err != nil {
			if incomplete != nil && !isNoListener(err) {
				incomplete.Store(true)
			}
			m.log.Debug("no members found at an address", "addr", addr, "err", err)
		}
	})
}

// isNoListener reports whether a failed exchange shows that no node is at the address: the
// connection was refused, or this host lacks the address family, as for ::1 without IPv6. It
// matches text, because memberlist keeps only the text of an error.
func isNoListener(err error) bool {
	return slices.ContainsFunc([]syscall.Errno{syscall.ECONNREFUSED, syscall.EADDRNOTAVAIL, syscall.EAFNOSUPPORT}, func(e syscall.Errno) bool {
		return strings.Contains(err.Error(), e.Error())
	})
}

// forEachParallel calls f for all items, with bounded concurrency, and waits.
func forEachParallel(items []string, f func(string)) {
	var g errgroup.Group
	g.SetLimit(maxParallel)
	for _, item := range items {
		// Stops when f returns, which the timeouts of lookups and streams bound.
		g.Go(func() error { f(item); return nil })
	}
	_ = g.Wait()
}
