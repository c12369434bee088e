package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/transport/rpc"
)

// diagnoseInterval is how often a node looks for new problems with its addresses.
const diagnoseInterval = 5 * time.Second

// Problems returns the likely reasons why the node has no cluster or reaches none of its peers. It
// never blocks.
func (b *Bootstrapper) Problems() []string {
	var all []string
	if p := b.loopback.Load(); p != nil {
		all = append(all, *p)
	}
	for _, s := range b.peers.Gossip.Seeds() {
		if isDiscoverFailure(s) {
			all = append(all, fmt.Sprintf("Config.Discover: %v", s.Err))
		} else if s.Err != nil {
			all = append(all, fmt.Sprintf("%s entry %q: %v%s", b.sourceOf(s), s.Entry, s.Err, b.seedHint(s.Err)))
		}
	}
	all = append(all, b.addressProblems()...)
	if reason := b.blocked.Load(); reason != nil && *reason != "" {
		all = append(all, *reason)
	}
	return all
}

// seedHint returns advice for a failed seed, in parentheses, or "". memberlist keeps only the text
// of an error.
func (b *Bootstrapper) seedHint(err error) string {
	has := func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(p string) bool { return strings.Contains(err.Error(), p) })
	}
	switch {
	case errors.As(err, new(*net.DNSError)):
		return " (check the spelling and the DNS record)"
	case b.loopback.Load() != nil:
		return " (correct this node's Bind first)"
	case has("connection refused"):
		return " (check that a node runs there, and that its Bind has this port and is reachable from here)"
	case has("timeout", "deadline exceeded", "unreachable", "no route"):
		return " (check the address, and that firewalls allow TCP and UDP on this port)"
	case has("EOF", "connection reset", "invalid msgType"):
		return " (check that this is a node's Bind port, and that both nodes have the same security settings)"
	}
	return ""
}

// addressProblems returns the likely mistakes in Bind, Advertise and Join, on this node and on its
// peers, other than seeds that fail.
func (b *Bootstrapper) addressProblems() (all []string) {
	add := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	own := b.peers.Addr()
	if err := b.advertiseErr.Load(); err != nil {
		add("Config.Advertise is probably wrong: this node cannot reach itself at %s: %v", own, *err)
	}
	members := slices.DeleteFunc(b.peers.Gossip.Members(), func(m membership.Member) bool {
		return m.ID == b.rt.ID.Node || m.State == membership.Left
	})
	for _, m := range members {
		switch {
		case m.Addr == own:
			add("node %q advertises the same address as this node, %s: each node needs its own Advertise", m.Name, own)
		case isLoopbackAddr(own) && !isLoopbackAddr(m.Addr):
			add("this node advertises the loopback address %s, which node %q at %s probably cannot reach: change Bind or Advertise", own, m.Name, m.Addr)
		case !isLoopbackAddr(own) && isLoopbackAddr(m.Addr):
			add("node %q advertises the loopback address %s, which other machines cannot reach: change its Bind or Advertise", m.Name, m.Addr)
		case m.State != membership.Alive && b.rt.Timing().Busy:
			add("node %q does not answer in time, probably because this process is busy: its goroutines wait for a processor", m.Name)
		case m.State != membership.Alive:
			add("node %q does not answer at %s: check that it runs, that its Advertise is right, and that firewalls allow TCP and UDP", m.Name, m.Addr)
		}
	}
	seeds := b.peers.Gossip.Seeds()
	switch {
	case len(members) > 0:
	case len(seeds) == 0:
		add("Config.Join is empty, and no other node has contacted this one at %s", own)
	case !slices.ContainsFunc(seeds, func(s membership.Seed) bool { return !s.Self }):
		add("%s leads only to this node's own address, %s: add the addresses of other nodes", b.sourceOf(seeds[0]), own)
	}
	return all
}

func isLoopbackAddr(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return IsLoopback(host)
}

// LogProblems logs each seed that fails, until ctx ends. While isolated reports true, it also logs
// the other problems with addresses. It logs a problem once for as long as the problem lasts.
func (b *Bootstrapper) LogProblems(ctx context.Context, isolated func() bool) {
	var previous, current map[string]bool
	logOnce := func(level hclog.Level, key, msg string, kv ...any) {
		key = level.String() + key
		if !previous[key] {
			b.rt.Log.Log(level, msg, kv...)
		}
		current[key] = true
	}
	seedWorked := false
	// Peers that start at the same time get a moment to open their ports.
	for wait := seedWaitTimeout; syncx.Sleep(ctx, wait); wait = diagnoseInterval {
		previous, current = current, map[string]bool{}
		var loopback *string
		if isolated() {
			loopback = b.loopbackProblem(ctx)
		}
		b.loopback.Store(loopback)
		if loopback != nil {
			logOnce(hclog.Warn, "loopback", *loopback)
		}
		b.probeAdvertised(ctx, isolated())
		if ctx.Err() != nil {
			return
		}
		seeds, level := b.peers.Gossip.Seeds(), hclog.Warn
		seedWorked = seedWorked || slices.ContainsFunc(seeds, func(s membership.Seed) bool { return s.Err == nil && !s.Self })
		if !isolated() && seedWorked {
			level = hclog.Info // One seed is enough, and a rollout may stop that seed later.
		}
		for _, s := range seeds {
			if isDiscoverFailure(s) {
				logOnce(hclog.Warn, s.Entry, "cannot get seeds from Config.Discover", "err", s.Err)
			} else if s.Err != nil {
				// The error's text is no key, because it may contain a different port each time.
				hint := b.seedHint(s.Err)
				key := fmt.Sprint(s.Entry, hint, errors.Is(s.Err, errRemoteSeed))
				logOnce(level, key, "cannot reach an entry of "+b.sourceOf(s)+hint, "addr", s.Entry, "err", s.Err)
			}
		}
		if isolated() {
			for _, p := range b.addressProblems() {
				key, _, _ := strings.Cut(p, ": ")
				logOnce(hclog.Warn, key, p)
			}
		}
	}
}

// probeAdvertised records whether an isolated node can call itself at Config.Advertise. Some
// networks do not allow that, so a failure is only a hint.
func (b *Bootstrapper) probeAdvertised(ctx context.Context, isolated bool) {
	if isolated && b.rt.Config.Advertise != "" {
		if _, err := b.planAt(ctx, b.peers.Addr()); err != nil && !errors.As(err, new(*rpc.RemoteError)) {
			b.advertiseErr.Store(&err)
			return
		}
	}
	b.advertiseErr.Store(nil)
}
