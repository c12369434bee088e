package transport

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"time"
)

const (
	dnsRefreshInterval = 5 * time.Second        // how long until a name is looked up again
	dnsRetryInterval   = time.Second            // the same after an error
	firstLookupWait    = 200 * time.Millisecond // how long a packet waits for the first answer
	lookupTimeout      = 25 * time.Second       // per lookup; a dead server costs 5 s per search domain
	slowLookup         = time.Second            // per lookup; a whole dial has little more time than this
	maxDNSEntries      = 1 << 14
)

// errUnresolved is a name's error until its first lookup completes.
var errUnresolved = errors.New("its name is not resolved yet")

// A dnsCache holds the addresses of host names, so that packets and dials do not wait for an
// unresponsive name server. A known address stays in use while it is being refreshed.
type dnsCache struct {
	lookup func(ctx context.Context, host string) (netip.Addr, error)

	mu      sync.Mutex
	entries map[string]*dnsEntry // by host:port
}

// A dnsEntry is the state of one host name, guarded by dnsCache.mu. At most one lookup for it is in
// flight, and a failed lookup keeps the last address.
type dnsEntry struct {
	addr       netip.AddrPort
	err        error // from the last lookup; returned if no address is known
	startedAt  time.Time
	finishedAt time.Time
	inFlight   bool
	slow       bool // the last lookup took longer than slowLookup
}

// resolve resolves addr. It waits only the first time that a name is used, and for at most
// firstLookupWait. Lookups end with ctx.
func (c *dnsCache) resolve(ctx context.Context, addr string) (netip.AddrPort, error) {
	if a, err := netip.ParseAddrPort(addr); err == nil {
		return a, nil
	}
	e, first, err := c.entry(ctx, addr)
	if err != nil {
		return netip.AddrPort{}, err
	}
	if first != nil {
		select {
		case <-first:
		case <-time.After(firstLookupWait):
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.addr.IsValid() {
		return e.addr, nil
	}
	return netip.AddrPort{}, e.err
}

// fallbackAddr returns the last known address of addr if the name server is failing, or is so slow
// that a dial would time out. Otherwise the caller should dial the name itself, which tries all of
// its addresses. fallbackAddr does not block.
func (c *dnsCache) fallbackAddr(ctx context.Context, addr string) (to netip.AddrPort, ok bool) {
	if _, err := netip.ParseAddrPort(addr); err == nil {
		return to, false
	}
	e, _, err := c.entry(ctx, addr)
	if err != nil {
		return to, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var dns *net.DNSError
	fails := e.err != nil && (!errors.As(e.err, &dns) || !dns.IsNotFound) // "not found" is a valid answer
	return e.addr, e.addr.IsValid() && (fails || e.slow || e.inFlight && time.Since(e.startedAt) > slowLookup)
}

// entry returns a name's cache entry, and starts a lookup if the entry is missing or old. Only the
// first caller for a name gets a non-nil first, which is closed when the lookup completes.
func (c *dnsCache) entry(ctx context.Context, addr string) (e *dnsEntry, first <-chan struct{}, err error) {
	host, service, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, nil, err
	}
	number, err := strconv.ParseUint(service, 10, 16)
	if err != nil {
		return nil, nil, err
	}
	port := uint16(number)
	c.mu.Lock()
	defer c.mu.Unlock()
	e = c.entries[addr]
	if e == nil {
		if c.entries == nil || len(c.entries) >= maxDNSEntries {
			c.entries = make(map[string]*dnsEntry)
		}
		e = &dnsEntry{err: errUnresolved}
		c.entries[addr] = e
		done := make(chan struct{})
		first = done
		e.inFlight, e.startedAt = true, time.Now()
		go c.refresh(ctx, e, host, port, done) // stops with the answer, after lookupTimeout, or with ctx
		return e, first, nil
	}
	age := dnsRefreshInterval
	if e.err != nil {
		age = dnsRetryInterval
	}
	if !e.inFlight && time.Since(e.finishedAt) > age {
		e.inFlight, e.startedAt = true, time.Now()
		go c.refresh(ctx, e, host, port, make(chan struct{})) // as above
	}
	return e, nil, nil
}

// refresh looks up host, stores the result in e and closes done.
func (c *dnsCache) refresh(ctx context.Context, e *dnsEntry, host string, port uint16, done chan<- struct{}) {
	defer close(done)
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	ip, err := c.lookup(ctx, host)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		e.addr = netip.AddrPortFrom(ip, port)
	}
	e.err, e.finishedAt, e.inFlight = err, time.Now(), false
	e.slow = e.finishedAt.Sub(e.startedAt) > slowLookup
}

// lookupFrom returns a function that resolves a host to one address, for packets sent from bound.
func lookupFrom(bound net.Addr) func(ctx context.Context, host string) (netip.Addr, error) {
	from, _ := netip.ParseAddrPort(bound.String()) // the zero address can send anywhere
	return func(ctx context.Context, host string) (netip.Addr, error) {
		ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err != nil {
			return netip.Addr{}, err
		}
		return pickAddr(ips, from.Addr()), nil
	}
}

// pickAddr picks the address to send a packet to, because a packet cannot try every address as a
// dial does. An IPv6 source can only reach IPv6 addresses. Other sources prefer IPv4, because a
// dual-stack host more often listens on IPv4 only.
func pickAddr(ips []netip.Addr, from netip.Addr) netip.Addr {
	wantIPv6 := from.Unmap().Is6() && !from.IsUnspecified()
	for _, ip := range ips {
		if ip.Unmap().Is6() == wantIPv6 {
			return ip.Unmap()
		}
	}
	return ips[0].Unmap()
}
