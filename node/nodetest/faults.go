package nodetest

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
)

// Kill crashes node i immediately, like a power failure. Its traffic stops and its unsynced writes
// are lost; see Disk.LoseUnsynced. Its holds and calls end as on a closed node, and its connections
// break a little later. It acknowledges and grants nothing that its disk has lost. Restart starts it again.
//
// The goroutines of the service under test keep running, with cancelled contexts, although their
// process would be dead. A fake of an external system, such as a database, must therefore reject
// their writes once Node(i) no longer returns their node.
func (c *Cluster) Kill(i int) {
	c.t.Helper()
	if err := c.member(i).kill(); err != nil {
		c.t.Fatalf("kill node %d: %v", i, err)
	}
}

// Shutdown stops node i gracefully and returns how long that took. An error fails the test, except
// node.ErrQuorumLost, because a test may want that outage.
func (c *Cluster) Shutdown(i int) time.Duration {
	c.t.Helper()
	m := c.member(i)
	n := m.take()
	if n == nil {
		c.t.Fatalf("shut node %d down: it is down already", i)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	defer c.checks.within(patience+closeLimit, m.disk.delays, "shut node %d down", i)()
	began := time.Now()
	if err := n.Shutdown(ctx); errors.Is(err, node.ErrQuorumLost) {
		c.t.Logf("shut node %d down: %v", i, err)
	} else if err != nil {
		c.t.Fatalf("shut node %d down: %v", i, err)
	}
	return time.Since(began)
}

// Close closes node i without handing over its shards.
func (c *Cluster) Close(i int) {
	c.t.Helper()
	if err := c.member(i).close(); err != nil {
		c.t.Fatalf("close node %d: %v", i, err)
	}
}

// Restart starts node i again at the same address, without a reboot of its machine. Call it after
// Kill, Shutdown or Close, or after the service under test has closed the node.
func (c *Cluster) Restart(i int) {
	c.t.Helper()
	if err := c.TryRestart(i); err != nil {
		c.t.Fatalf("restart node %d: %v", i, err)
	}
}

// TryRestart is like Restart, but returns the error instead of failing the test.
func (c *Cluster) TryRestart(i int) error { return c.member(i).start() }

// RestartAt is like Restart, but moves the node to addr (host:port).
func (c *Cluster) RestartAt(i int, addr string) {
	c.t.Helper()
	m := c.member(i)
	m.mu.Lock()
	m.config.Bind = addr
	m.mu.Unlock()
	c.Restart(i)
}

// Reboot simulates a reboot of the machine of node i, which must be down. The node sees a new boot
// ID at its next start.
func (c *Cluster) Reboot(i int) {
	m := c.member(i)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.boot++
}

// Binary simulates another binary for node i: from its next start, the node supports cluster format
// versions up to format. A version above this build's adds no features, and exists only to test an
// upgrade and its rollback; see Options.UpgradeWait. Zero means this build's version, and a version below
// 6 fails the test.
func (c *Cluster) Binary(i int, format uint32) {
	c.t.Helper()
	requireFormat(c.t, "the format of Cluster.Binary", format)
	m := c.member(i)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.format = format
}

// Wipe empties the disk of node i, which must be down. It then restarts as a new node.
func (c *Cluster) Wipe(i int) {
	c.t.Helper()
	m := c.member(i)
	if m.holds() {
		c.t.Fatalf("wipe node %d: it runs", i)
	}
	m.settled()
	m.disk.wipe()
}

// Clone adds a stopped node whose disk is a copy of the disk of node i, and returns its index.
// Start it with Restart, or with TryRestart if the copy should be rejected.
func (c *Cluster) Clone(i int) int {
	c.t.Helper()
	from, to := c.member(i), c.grow()
	from.settled()
	if err := from.disk.copyTo(to.disk); err != nil {
		c.t.Fatalf("clone node %d: %v", i, err)
	}
	return to.i
}

// Partition splits the nodes into the given groups of indexes. Traffic between groups is dropped
// silently, without errors. Nodes that are not listed form one more group.
func (c *Cluster) Partition(groups ...[]int) {
	in := make([]int, c.Len())
	for g, nodes := range groups {
		for _, i := range nodes {
			in[i] = g + 1
		}
	}
	for i := range in {
		for k := range i {
			if in[i] != in[k] {
				c.Drop(i, k)
			}
		}
	}
}

// PartitionOneWay silently drops traffic from one node to another. The other direction still works.
func (c *Cluster) PartitionOneWay(from, to int) { c.fault(from, to, c.net.Cut) }

// Reject partitions two nodes with errors: connections break and new ones are refused.
func (c *Cluster) Reject(i, k int) { c.fault(i, k, c.net.Partition) }

// Drop silently drops all traffic between two nodes.
func (c *Cluster) Drop(i, k int) { c.fault(i, k, c.net.Drop) }

// Isolate silently drops all traffic to and from node i.
func (c *Cluster) Isolate(i int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	addr := c.members[i].address()
	c.isolated[addr] = true
	c.net.Isolate(addr)
}

// Delay delays each message between two nodes by d plus a random duration up to jitter.
func (c *Cluster) Delay(i, k int, d, jitter time.Duration) {
	c.fault(i, k, func(a, b string) { c.net.Delay(a, b, d, jitter) })
}

// Loss drops each packet between two nodes with probability p. Connections lose no data but are
// delayed.
func (c *Cluster) Loss(i, k int, p float64) {
	c.fault(i, k, func(a, b string) { c.net.Loss(a, b, p) })
}

// Heal removes all network faults. Paused nodes stay paused.
func (c *Cluster) Heal() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, f := range c.faults {
		c.net.Heal(f.a, f.b)
	}
	for addr := range c.isolated {
		if !c.dying[addr] {
			c.net.Rejoin(addr)
		}
	}
	c.faults = nil
	clear(c.isolated)
}

// HealLink removes the faults between two nodes, in both directions, whichever method injected
// them. It does not end Isolate, which is a fault of a whole node.
func (c *Cluster) HealLink(i, k int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a, b := c.members[i].address(), c.members[k].address()
	c.faults = slices.DeleteFunc(c.faults, func(f pairFault) bool {
		return f.a == a && f.b == b || f.a == b && f.b == a
	})
	c.net.Heal(a, b)
}

// A pairFault is a fault of the network between two addresses.
type pairFault struct {
	a, b string
	do   func(a, b string)
}

func (c *Cluster) fault(i, k int, do func(a, b string)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := pairFault{c.members[i].address(), c.members[k].address(), do}
	c.faults = append(c.faults, f)
	do(f.a, f.b)
}

// silence isolates the killed node at addr until reset.
func (c *Cluster) silence(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dying[addr] = true
	c.net.Isolate(addr)
}

// reset breaks the remaining connections of a killed node, drops their bytes in flight and makes
// the address usable again. Faults injected by the test stay.
func (c *Cluster) reset(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range c.members {
		if other := m.address(); other != addr {
			c.net.Partition(addr, other)
			c.net.Heal(addr, other)
		}
	}
	for _, f := range c.faults {
		if f.a == addr || f.b == addr {
			f.do(f.a, f.b)
		}
	}
	delete(c.dying, addr)
	if !c.isolated[addr] {
		c.net.Rejoin(addr)
	}
}

// Pause blocks the network and the disk of node i until Resume, like a stopped process. Traffic to
// the node is queued. The node's clock keeps running, and so do goroutines that need neither the
// network nor the disk.
//
// A real process can also wake up and write before its timers have ended its holds. To put a node in
// that state, call Freeze with Pause, and StepClock by the length of the pause before Resume. The
// holds' timers then wait for Thaw.
func (c *Cluster) Pause(i int) {
	c.net.Hold(c.Addr(i))
	m := c.member(i)
	m.mu.Lock()
	m.paused = m.paused || !m.disk.hangs()
	m.mu.Unlock()
	m.disk.Stall()
}

// Resume ends Pause.
func (c *Cluster) Resume(i int) {
	m := c.member(i)
	m.mu.Lock()
	m.paused = false
	m.mu.Unlock()
	m.disk.Resume()
	c.net.Resume(c.Addr(i))
}

// Freeze stops the lease clock (the time since boot) of node i until Thaw. Its tickers keep
// running.
//
// This simulates a virtual machine that hides a pause from its clocks, which breaks the assumption
// behind leases. If the node is also partitioned or paused, it keeps trusting holds that other
// nodes have taken over, and only fencing tokens stop it. The Cluster therefore does not check that
// ownership and holds are exclusive until 30 seconds after Thaw.
func (c *Cluster) Freeze(i int) {
	m := c.member(i)
	m.mu.Lock()
	m.frozen = true
	m.mu.Unlock()
	m.clock.Freeze()
}

// Thaw restarts the clock of node i from where it stopped.
func (c *Cluster) Thaw(i int) { c.member(i).thaw() }

func (m *member) thaw() {
	m.clock.Thaw()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.frozen {
		m.frozen, m.thawed = false, time.Now()
	}
}

// standing reports whether any node's clock is frozen or was thawed recently.
func (c *Cluster) standing() bool {
	return slices.ContainsFunc(c.all(), func(m *member) bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.frozen || !m.thawed.IsZero() && time.Since(m.thawed) < converge
	})
}

// StepClock advances the clock of node i by d, like a suspend and resume.
func (c *Cluster) StepClock(i int, d time.Duration) { c.member(i).clock.Step(d) }

// Disk returns the disk of node i.
func (c *Cluster) Disk(i int) *Disk { return c.member(i).disk }

// MayFail declares that the test makes node i fail, so the failure is not reported as a violation.
func (c *Cluster) MayFail(i int) {
	m := c.member(i)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fails = true
}
