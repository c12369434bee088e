package bootstrap

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
)

// loopbackProblem describes the mistake if the node listens on loopback while a seed is on another
// machine. Otherwise it returns nil. Debian, for example, resolves a machine's own name to 127.0.1.1.
func (b *Bootstrapper) loopbackProblem(ctx context.Context) *string {
	remote := func(host string) bool { return !IsLoopback(host) }
	c := b.rt.Config
	own := b.resolve(ctx, c.Bind)
	if c.Advertise == "" && isLoopbackAddr(b.peers.Addr()) { // Of several addresses, this one was bound.
		own = b.resolve(ctx, b.peers.Addr())
	}
	if len(own) == 0 || slices.ContainsFunc(own, remote) {
		return nil
	}
	for _, seed := range b.seedAddrs() {
		hosts := b.resolve(ctx, seed)
		if i := slices.IndexFunc(hosts, remote); i >= 0 {
			return new(fmt.Sprintf("this node listens on loopback while its seeds are elsewhere: "+
				"Config.Bind %q is %s here, and the seed %q is %s; bind an address that other machines can reach, or correct /etc/hosts",
				c.Bind, own[0], seed, hosts[i]))
		}
	}
	return nil
}

// resolve returns the IP addresses of a host:port, or nil if they are unknown.
func (b *Bootstrapper) resolve(ctx context.Context, addr string) []string {
	host, _, _ := net.SplitHostPort(addr) // validated by Open
	if _, err := netip.ParseAddr(host); err == nil || host == "" || IsLoopback(host) {
		return []string{host}
	}
	ctx, cancel := context.WithTimeout(ctx, seedCheckTimeout)
	defer cancel()
	all, _ := Lookup(b.rt)(ctx, host) // Gossip reports the seeds that do not resolve.
	return all
}
