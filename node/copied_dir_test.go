//go:build integration

package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/transport/memnet"
)

// copied returns a machine with a copy of m's disks. If later is true, the copy's next incarnation
// is higher than the original's next incarnation.
func (m *machine) copied(t *testing.T, later bool) *machine {
	t.Helper()
	c := newMachine(t, m.net)
	if _, err := vfs.Clone(m.fs, c.fs, "/data", "/data"); err != nil {
		t.Fatal(err)
	}
	if _, err := raftvfs.Clone(m.raft, c.raft, "/data", "/data"); err != nil {
		t.Fatal(err)
	}
	if later {
		st := c.identity(t)
		st.Incarnation++
		c.setIdentity(t, st)
	}
	return c
}

// identity reads the identity file of the machine's data directory.
func (m *machine) identity(t *testing.T) (st datadir.State) {
	t.Helper()
	f, err := m.fs.Open("/data/" + datadir.IdentityFile)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(json.NewDecoder(f).Decode(&st), f.Close()); err != nil {
		t.Fatal(err)
	}
	return st
}

// setIdentity replaces the identity file of the machine's data directory.
func (m *machine) setIdentity(t *testing.T, st datadir.State) {
	t.Helper()
	f, err := m.fs.Create("/data/"+datadir.IdentityFile, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(json.NewEncoder(f).Encode(st), f.Sync(), f.Close()); err != nil {
		t.Fatal(err)
	}
}

// marked says whether the directory refuses to be started.
func (m *machine) marked(t *testing.T) bool {
	t.Helper()
	f, err := m.fs.Open("/data/COPIED")
	if err != nil {
		return false
	}
	defer f.Close()
	b, err := io.ReadAll(f)
	if err != nil || !bytes.Contains(b, []byte("one of two copies")) {
		t.Errorf("the mark says %q, %v", b, err)
	}
	return true
}

// wantStopped waits until the node has failed for being a copy, and its directory is marked.
func (m *machine) wantStopped(t *testing.T, n *Node) {
	t.Helper()
	select {
	case <-n.Done():
	case <-time.After(30 * time.Second):
		t.Fatalf("%s goes on", n.Addr())
	}
	if !m.marked(t) {
		t.Errorf("%s: nothing keeps the directory from being started again at once", n.Addr())
	}
	mustClose(t, n)
	if err := n.Err(); !errors.Is(err, ErrDirLocked) || !errors.Is(err, ErrDirUnusable) || !m.marked(t) {
		t.Errorf("%s: got %v, marked %v, want ErrDirLocked, ErrDirUnusable and a mark", n.Addr(), err, m.marked(t))
	}
}

// founded creates a cluster of size nodes and one more machine with a copy of the first node's
// disks. If later is true, the nodes are running and the copy gets a higher incarnation. Otherwise
// the nodes are down and the incarnations will be equal.
func founded(t *testing.T, net *memnet.Network, size int, later bool) (machines []*machine, open func(i, addr int) *Node, nodes []*Node) {
	t.Helper()
	for range size {
		machines = append(machines, newMachine(t, net))
	}
	open = func(i, addr int) *Node {
		return machines[i].open(t, memAddr(addr), func(c *Config) {
			c.Bootstrap, c.Replicas = size, size
			for k := range size {
				c.Join = append(c.Join, memAddr(k))
			}
		})
	}
	start := func() {
		nodes = nil
		for i := range size {
			nodes = append(nodes, open(i, i))
		}
		awaitReady(t, nodes...)
	}
	start()
	for _, n := range nodes {
		mustClose(t, n)
	}
	if later {
		start()
	}
	return append(machines, machines[0].copied(t, later)), open, nodes
}

// A copy of a running node finds the original at its address and refuses to start. The original
// keeps running.
func TestIdentity_CopyOfRunning(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		machines, _, nodes := founded(t, memnet.New(memnet.Options{Delay: time.Millisecond}), 3, true)
		m := machines[3]
		for range 2 {
			n, err := m.tryOpen(t, memAddr(3), nil)
			if err == nil {
				mustClose(t, n)
				t.Fatal("the copy was opened")
			}
			if !errors.Is(err, ErrDirLocked) || !m.marked(t) {
				t.Errorf("open the copy: got %v, marked %v, want ErrDirLocked and a mark", err, m.marked(t))
			}
		}
		time.Sleep(10 * time.Second)
		awaitReady(t, nodes...)
	})
}

// If peers accept a later copy that cannot reach the original, the original stops. A copy that no
// peer has accepted stops when it meets the original. The cluster keeps working in both cases.
func TestIdentity_CopyIsLater(t *testing.T) {
	for name, x := range map[string]struct{ meets, first bool }{"never meets the original": {}, "meets it later": {meets: true}, "the original hears of it first": {true, true}} {
		meets, first := x.meets, x.first
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				net := memnet.New(memnet.Options{Delay: time.Millisecond})
				machines, open, nodes := founded(t, net, 3, true)
				net.Drop(memAddr(0), memAddr(3))
				if meets {
					net.Drop(memAddr(1), memAddr(3))
					net.Drop(memAddr(2), memAddr(3))
				}
				second := open(3, 3)
				if meets {
					time.Sleep(20 * time.Second)
					net.Heal(memAddr(0), memAddr(3))
					if first { // else it is mostly Raft that tells the copy
						nodes[0].peers.Conflict(second.peers.Gossip.Self())
					}
					machines[3].wantStopped(t, second)
					if err := nodes[0].Err(); err != nil {
						t.Errorf("the original, which nobody refused: %v", err)
					}
				} else {
					machines[0].wantStopped(t, nodes[0])
					if kept := machines[0].identity(t); kept.Incarnation <= second.rt.ID.Incarnation {
						t.Errorf("the original had %d starts, and the others listen to start %d: they would refuse it, once it is the one to keep", kept.Incarnation, second.rt.ID.Incarnation)
					}
					if err := second.Err(); err != nil && !errors.Is(err, raft.ErrWentBack) { // it was copied while the first one ran
						t.Errorf("the later start, which nobody refused: %v", err)
					}
				}
				if _, err := nodes[1].ShardAt(1).Put(t.Context(), "k", nil, nil); err != nil {
					t.Errorf("put at another node: %v", err)
				}
			})
		})
	}
}

// A node whose directory was replaced by an older copy fails with a clear error, without crashing
// the process. Rarely the leader sends the missing entries first, and the node keeps running.
func TestIdentity_OlderCopy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		machines, open, nodes := founded(t, memnet.New(memnet.Options{Delay: time.Millisecond}), 3, true)
		owner := slices.IndexFunc(nodes, func(n *Node) bool {
			_, owns := n.ShardAt(1).Owned()
			return owns
		})
		if owner < 0 {
			t.Fatal("no node owns the shard")
		}
		put := func() {
			if _, err := nodes[owner].ShardAt(1).Put(t.Context(), "k", nil, nil); err != nil {
				t.Errorf("put at the owner: %v", err)
			}
		}
		i := (owner + 1) % 3 // a new leader would know nothing of what the replica had
		machines[3] = machines[i].copied(t, true)
		for range 10 {
			put()
		}
		mustClose(t, nodes[i])
		n := open(3, i)
		select {
		case <-n.Done():
			if err := n.Err(); !errors.Is(err, raft.ErrWentBack) || !strings.Contains(err.Error(), "older copy") {
				t.Errorf("the older copy failed with %v, want ErrWentBack", err)
			}
			mustClose(t, n)
			former := n.ID()
			n = open(3, i)
			if n.ID() == former {
				t.Error("the older copy has started again under its ID, want a rebuild")
			}
		case <-time.After(30 * time.Second):
			awaitReady(t, n)
		}
		mustClose(t, n)
		put()
		if machines[3].marked(t) {
			t.Error("the older copy is marked as one of two that ran")
		}
	})
}

// Two copies that ran in different partitions both stop when the network heals, because both may
// have voted. A copy starts again once the operator removes its marker.
func TestIdentity_CopiesApart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Options{Delay: time.Millisecond})
		machines, open, _ := founded(t, net, 5, false)
		parts := [][]int{{0, 1}, {5, 2}, {3, 4}} // none of them a majority
		for i, part := range parts {
			for _, other := range parts[:i] {
				for k := range 4 {
					net.Drop(memAddr(part[k/2]), memAddr(other[k%2]))
				}
			}
		}
		var nodes []*Node
		for i := range 6 {
			nodes = append(nodes, open(i, i))
		}
		time.Sleep(20 * time.Second)
		for _, n := range nodes {
			if err := n.Err(); err != nil {
				t.Errorf("%s stopped while nobody could know of the other: %v", n.Addr(), err)
			}
		}
		net.HealAll()
		machines[0].wantStopped(t, nodes[0])
		machines[5].wantStopped(t, nodes[5])
		if err := machines[5].fs.Remove("/data/COPIED"); err != nil {
			t.Fatal(err)
		}
		kept := open(5, 6) // and at another address
		awaitReady(t, append(nodes[1:5], kept)...)
		if _, err := machines[0].tryOpen(t, memAddr(0), nil); !errors.Is(err, ErrDirLocked) || !errors.Is(err, ErrDirUnusable) {
			t.Errorf("open the other: got %v, want ErrDirLocked and ErrDirUnusable", err)
		}
		if kept.ID() != nodes[0].ID() || !slices.Equal(kept.cluster.Load().Plan.GetNodes(), nodes[1].cluster.Load().Plan.GetNodes()) {
			t.Errorf("the one that was kept is %s", fmt.Sprint(kept.ID()))
		}
	})
}
