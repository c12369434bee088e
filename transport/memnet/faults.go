package memnet

import "time"

// A path is one direction between two addresses.
type path struct{ from, to string }

func (p path) reverse() path { return path{from: p.to, to: p.from} }

// A pathFaults describes the faults of one path.
type pathFaults struct {
	refused       bool // resets and refuses: Partition
	cut           bool // drops silently: Cut, Drop
	hasDelay      bool // delay and jitter are set and replace the network's
	delay, jitter time.Duration
	loss          float64
}

// Partition separates a and b in both directions, with errors: their connections are reset at once,
// new dials are refused, and packets vanish. It simulates a rejecting firewall, or a host that is
// up while its process is gone.
func (n *Network) Partition(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.changeLocked(a, b, true, func(r *pathFaults) { r.refused = true })
	for s := range n.streams {
		if n.refusedLocked(s.path) {
			s.resetLocked()
		}
	}
}

// Cut silently blocks all traffic from one address to the other. Packets vanish, and stream data
// waits to be resent. The other direction still works. However, a stream's writer does not learn
// that its peer has closed, and dials hang in both directions because a handshake needs both.
func (n *Network) Cut(from, to string) {
	n.change(from, to, false, func(r *pathFaults) { r.cut = true })
}

// Drop is Cut in both directions: a and b receive nothing from each other, and get no error.
func (n *Network) Drop(a, b string) {
	n.change(a, b, true, func(r *pathFaults) { r.cut = true })
}

// Delay makes every write between a and b, in both directions, take d plus a random part of jitter.
// It replaces the network's default delay for the pair, and zeros mean no delay. Streams keep their
// order, but packets may be reordered. Data that is already in flight is not affected.
func (n *Network) Delay(a, b string, d, jitter time.Duration) {
	n.change(a, b, true, func(r *pathFaults) { r.hasDelay, r.delay, r.jitter = true, d, jitter })
}

// Loss drops each packet between a and b, in both directions, with probability p. A stream sees no
// corruption or gap, only retransmission delays that start at 200 ms and double.
func (n *Network) Loss(a, b string, p float64) {
	n.change(a, b, true, func(r *pathFaults) { r.loss = p })
}

// Heal removes all faults between a and b, in both directions. It does not undo Isolate or Hold.
// Streams that were cut but not reset continue without losing data.
func (n *Network) Heal(a, b string) {
	n.change(a, b, true, func(r *pathFaults) { *r = pathFaults{} })
}

// HealAll removes the faults of all pairs and ends all isolation. A held endpoint stays held until
// Resume, because a paused process is not a network fault.
func (n *Network) HealAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.deliverDueLocked()
	clear(n.paths)
	clear(n.isolated)
	n.wakeLocked()
}

// Isolate disconnects addr as if its cable were pulled: no traffic passes, and neither side gets an
// error. Rejoin or HealAll ends the isolation.
func (n *Network) Isolate(addr string) {
	n.setFlag(n.isolated, addr, true)
}

// Rejoin ends Isolate. Streams that were not reset meanwhile go on.
func (n *Network) Rejoin(addr string) {
	n.setFlag(n.isolated, addr, false)
}

// Hold makes addr look paused to its peers. All its traffic waits and arrives in order after
// Resume, including as many packets as a socket's queue holds. The process itself keeps running.
func (n *Network) Hold(addr string) {
	n.setFlag(n.held, addr, true)
}

// Resume ends Hold and delivers what waited.
func (n *Network) Resume(addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.setFlagLocked(n.held, addr, false)
	parked := n.parked
	n.parked = nil
	for _, d := range parked {
		n.routeLocked(d)
	}
}

func (n *Network) setFlag(set map[string]bool, addr string, on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.setFlagLocked(set, addr, on)
}

func (n *Network) setFlagLocked(set map[string]bool, addr string, on bool) {
	n.deliverDueLocked()
	if on {
		set[addr] = true
	} else {
		delete(set, addr)
	}
	n.wakeLocked()
}

func (n *Network) change(a, b string, both bool, edit func(*pathFaults)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.changeLocked(a, b, both, edit)
}

// changeLocked edits the rule of one direction, or of both, and wakes whoever waits on it.
func (n *Network) changeLocked(a, b string, both bool, edit func(*pathFaults)) {
	n.deliverDueLocked()
	paths := []path{{a, b}}
	if both && a != b {
		paths = append(paths, path{b, a})
	}
	for _, p := range paths {
		r := n.paths[p]
		edit(&r)
		if r == (pathFaults{}) {
			delete(n.paths, p)
		} else {
			n.paths[p] = r
		}
	}
	n.wakeLocked()
}

// openLocked reports whether bytes pass along p now.
func (n *Network) openLocked(p path) bool {
	return !n.heldLocked(p) && !n.cutLocked(p) && !n.refusedLocked(p)
}

func (n *Network) heldLocked(p path) bool { return n.held[p.from] || n.held[p.to] }

func (n *Network) cutLocked(p path) bool {
	return p.from != p.to && (n.paths[p].cut || n.isolated[p.from] || n.isolated[p.to])
}

func (n *Network) refusedLocked(p path) bool { return p.from != p.to && n.paths[p].refused }
