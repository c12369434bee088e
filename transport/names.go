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
	nameAge    = 5 * time.Second        // how long until a name is looked up again
	nameAgain  = time.Second            // the same after an error
	nameWait   = 200 * time.Millisecond // how long a packet waits for the first answer
	lookupTime = 25 * time.Second       // per lookup; a dead server costs 5 s per search domain
	dialWait   = time.Second            // per lookup; a whole dial has little more time than this
	maxNames   = 1 << 14
)

// errUnresolved is a name's error until its first lookup completes.
var errUnresolved = errors.New("its name is not resolved yet")

// names caches the addresses of host names, so that packets and dials do not wait for an
// unresponsive name server. A known address stays in use while it is being refreshed.
type names struct {
	lookup func(ctx context.Context, host string) (netip.Addr, error)

	mu sync.Mutex
	m  map[string]*name // by host:port
}

// name is guarded by names.mu.
type name struct {
	addr   netip.AddrPort
	err    error // from the last lookup; returned if no address is known
	asked  time.Time
	looked time.Time
	asking bool
	slow   bool // the last lookup took longer than dialWait
}

// find resolves addr. It waits only the first time that a name is used, and for at most nameWait.
// Lookups end with ctx.
func (n *names) find(ctx context.Context, addr string) (netip.AddrPort, error) {
	if a, err := netip.ParseAddrPort(addr); err == nil {
		return a, nil
	}
	x, first, err := n.known(ctx, addr)
	if err != nil {
		return netip.AddrPort{}, err
	}
	if first != nil {
		t := time.NewTimer(nameWait)
		defer t.Stop()
		select {
		case <-first:
		case <-t.C:
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if x.addr.IsValid() {
		return x.addr, nil
	}
	return netip.AddrPort{}, x.err
}

// late returns the last known address of addr if the name server is failing, or is so slow that a
// dial would time out. Otherwise the caller should dial the name itself, which tries all of its
// addresses. late does not block.
func (n *names) late(ctx context.Context, addr string) (to netip.AddrPort, ok bool) {
	if _, err := netip.ParseAddrPort(addr); err == nil {
		return to, false
	}
	x, _, err := n.known(ctx, addr)
	if err != nil {
		return to, false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	var dns *net.DNSError
	fails := x.err != nil && (!errors.As(x.err, &dns) || !dns.IsNotFound) // "not found" is a valid answer
	return x.addr, x.addr.IsValid() && (fails || x.slow || x.asking && time.Since(x.asked) > dialWait)
}

// known returns a name's cache entry, and starts a lookup if the entry is missing or old. Only the
// first caller for a name gets a non-nil first, which is closed when the lookup completes.
func (n *names) known(ctx context.Context, addr string) (x *name, first <-chan struct{}, err error) {
	host, service, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, nil, err
	}
	number, err := strconv.ParseUint(service, 10, 16)
	if err != nil {
		return nil, nil, err
	}
	port := uint16(number)
	n.mu.Lock()
	defer n.mu.Unlock()
	x = n.m[addr]
	if x == nil {
		if n.m == nil || len(n.m) >= maxNames {
			n.m = make(map[string]*name)
		}
		x = &name{err: errUnresolved}
		n.m[addr] = x
		answered := make(chan struct{})
		first = answered
		x.asking, x.asked = true, time.Now()
		go n.look(ctx, x, host, port, answered) // stops with the answer, after lookupTime, or with ctx
		return x, first, nil
	}
	age := nameAge
	if x.err != nil {
		age = nameAgain
	}
	if !x.asking && time.Since(x.looked) > age {
		x.asking, x.asked = true, time.Now()
		go n.look(ctx, x, host, port, make(chan struct{})) // as above
	}
	return x, nil, nil
}

// look looks a name up and closes answered.
func (n *names) look(ctx context.Context, x *name, host string, port uint16, answered chan<- struct{}) {
	defer close(answered)
	ctx, cancel := context.WithTimeout(ctx, lookupTime)
	defer cancel()
	ip, err := n.lookup(ctx, host)
	n.mu.Lock()
	defer n.mu.Unlock()
	if err == nil {
		x.addr = netip.AddrPortFrom(ip, port)
	}
	x.err, x.looked, x.asking = err, time.Now(), false
	x.slow = x.looked.Sub(x.asked) > dialWait
}

// lookupFrom returns a function that resolves a host to one address, for packets sent from bound.
func lookupFrom(bound net.Addr) func(ctx context.Context, host string) (netip.Addr, error) {
	from, _ := netip.ParseAddrPort(bound.String()) // the zero address can send anywhere
	return func(ctx context.Context, host string) (netip.Addr, error) {
		ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err != nil {
			return netip.Addr{}, err
		}
		return reachable(ips, from.Addr()), nil
	}
}

// reachable picks the address to send a packet to, because a packet cannot try every address as a
// dial does. An IPv6 source can only reach IPv6 addresses. Other sources prefer IPv4, because a
// dual-stack host more often listens on IPv4 only.
func reachable(ips []netip.Addr, from netip.Addr) netip.Addr {
	six := from.Unmap().Is6() && !from.IsUnspecified()
	for _, ip := range ips {
		if ip.Unmap().Is6() == six {
			return ip.Unmap()
		}
	}
	return ips[0].Unmap()
}
