package limit

import (
	"net"
	"slices"
	"sync"
)

// MaxPending is how many connections a Pending holds.
const MaxPending = 256

// Pending is a set of accepted connections that have not identified themselves yet. The zero value
// is ready to use, and safe for concurrent use.
type Pending struct {
	mu    sync.Mutex     // guards the fields below
	conns []pendingConn  // oldest first
	hosts map[string]int // number of conns by remote host
}

// A pendingConn is a connection in a Pending. It counts once in Pending.hosts.
type pendingConn struct {
	conn net.Conn
	host string
}

// Enter adds c. If the set is full, Enter removes and returns the oldest connection of the host
// that has the most, and the caller closes that connection. A flood from one host therefore
// displaces only its own connections.
func (p *Pending) Enter(c net.Conn) (evicted net.Conn) {
	host := Host(c.RemoteAddr().String())
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.conns) == MaxPending {
		victim := 0
		for i, w := range p.conns {
			if p.hosts[w.host] > p.hosts[p.conns[victim].host] {
				victim = i
			}
		}
		evicted = p.conns[victim].conn
		p.removeLocked(victim)
	}
	if p.hosts == nil {
		p.hosts = make(map[string]int)
	}
	p.conns = append(p.conns, pendingConn{c, host})
	p.hosts[host]++
	return evicted
}

// Leave removes c. It returns false if c was evicted before.
func (p *Pending) Leave(c net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.conns, func(w pendingConn) bool { return w.conn == c })
	if i >= 0 {
		p.removeLocked(i)
	}
	return i >= 0
}

func (p *Pending) removeLocked(i int) {
	host := p.conns[i].host
	p.hosts[host]--
	if p.hosts[host] == 0 {
		delete(p.hosts, host)
	}
	p.conns = slices.Delete(p.conns, i, i+1)
}
