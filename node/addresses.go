package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/membership"
)

const (
	maxAddresses = 128 // most addresses that are remembered
	// maxGone limits how many of the remembered addresses belong to failed nodes without replicas.
	// Some are kept because such a node may be the only one that returns at its old address.
	maxGone      = 16
	maxAddrsFile = 64 << 10 // most bytes that are read from the file
	// rememberAfter delays the first write after a change, because changes come in bursts.
	rememberAfter = time.Second
	rememberEvery = 10 * time.Second // minimum interval between later writes
)

// addresses holds the last known addresses of the cluster's nodes, which are stored in a separate
// file in the data directory. They let a node find its peers when every address in Config.Join is
// stale.
//
// The addresses are only hints, because the node at an address always identifies itself. A file
// that is missing, damaged or unwritable costs only time and does not stop the node.
type addresses struct {
	h *home

	mu    sync.Mutex // guards the fields below
	own   string     // address of the last process of this node that wrote the file
	peers map[string]string
}

// addressFile is the JSON content of the address file.
type addressFile struct {
	Own   string            `json:"own"`
	Peers map[string]string `json:"peers,omitempty"` // keyed by node UUID
}

// loadAddresses reads the address file. If it fails, it returns an empty, usable set along with the
// error.
func loadAddresses(h *home) (*addresses, error) {
	a := &addresses{h: h, peers: map[string]string{}}
	f, err := h.fs.Open(h.path(addrsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return a, nil
	}
	if err != nil {
		return a, fmt.Errorf("open %s: %w", h.path(addrsFile), err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxAddrsFile))
	if err != nil {
		return a, fmt.Errorf("read %s: %w", h.path(addrsFile), err)
	}
	var file addressFile
	if err := json.Unmarshal(b, &file); err != nil {
		return a, fmt.Errorf("read %s: %w", h.path(addrsFile), err)
	}
	a.own = file.Own
	for _, id := range slices.Sorted(maps.Keys(file.Peers))[:min(len(file.Peers), maxAddresses)] {
		a.peers[id] = file.Peers[id]
	}
	return a, nil
}

// all returns the addresses of the other nodes.
func (a *addresses) all() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Collect(maps.Values(a.peers))
}

// former returns the address of this node's previous process, or "" if it is unknown.
func (a *addresses) former() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.own
}

// update records the given addresses and writes the file if they have changed. It must not be
// called concurrently.
func (a *addresses) update(own string, peers map[string]string) error {
	if !a.take(own, peers) {
		return nil
	}
	b, err := json.Marshal(addressFile{own, peers})
	if err != nil {
		return fmt.Errorf("encode addresses: %w", err)
	}
	return a.h.replace(addrsFile, append(b, '\n'))
}

// take stores the addresses in memory and reports whether they have changed. This process keeps
// them even if writing the file then fails.
func (a *addresses) take(own string, peers map[string]string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.own == own && maps.Equal(a.peers, peers) {
		return false
	}
	a.own, a.peers = own, peers
	return true
}

// merge returns the peer addresses to remember, given the members that gossip reports: the current
// address of each live member and the last address of each member that is gone.
//
// The last argument lists the nodes that have replicas. A member that left is forgotten unless it
// is in that list, in which case it will return. While any other member is alive, and can therefore
// name the rest, only a few of the other absent nodes are kept. Otherwise the node would keep
// looking for every pod that ever died. If there are too many addresses, those of nodes with
// replicas are kept.
func merge(peers map[string]string, members []membership.Member, self, cluster string, first []string) map[string]string {
	next, states, met := maps.Clone(peers), map[string]membership.State{}, false
	for _, m := range members {
		switch {
		case m.ID == self:
		case m.Cluster != cluster || m.State == membership.Left && !slices.Contains(first, m.ID):
			delete(next, m.ID)
		default:
			next[m.ID], states[m.ID] = m.Addr, m.State
			met = met || m.State == membership.Alive
		}
	}
	if met {
		// Gossip forgets old members, and a new process never learns of members that died before it
		// started.
		var failed, unheard []string
		for _, id := range slices.Sorted(maps.Keys(next)) {
			switch state, known := states[id]; {
			case slices.Contains(first, id) || known && state != membership.Failed:
			case known:
				failed = append(failed, id)
			default:
				unheard = append(unheard, id)
			}
		}
		gone := append(failed, unheard...)
		for _, id := range gone[min(len(gone), maxGone):] {
			delete(next, id)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(next)) {
		if len(next) <= maxAddresses {
			break
		}
		if !slices.Contains(first, id) {
			delete(next, id)
		}
	}
	return next
}

// openAddresses loads the remembered addresses and writes this process's own address before any
// peer learns it. A copy of the directory that is made from now on can therefore locate the
// original. It returns the previous process's address.
func (n *Node) openAddresses() (former string) {
	var err error
	if n.net.known, err = loadAddresses(n.home); err != nil {
		n.log.Warn("the cluster's last addresses are not known", "err", err)
	}
	former = n.net.known.former()
	n.keepAddresses(n.net.known.peersNow())
	return former
}

func (a *addresses) peersNow() map[string]string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.peers)
}

func (n *Node) keepAddresses(peers map[string]string) {
	if err := n.net.known.update(n.Addr(), peers); err != nil {
		n.aside().Warn("cannot write the cluster's addresses down", "err", err)
	}
}

// remember keeps the address file up to date until ctx ends.
func (n *Node) remember(ctx context.Context) {
	cl := n.cluster.Load()
	id := cl.plan.GetCluster()
	for wait := rememberAfter; ; wait = rememberEvery {
		changed := n.net.gossip.Changed()
		n.keepAddresses(merge(n.net.known.peersNow(), n.net.gossip.Members(), n.ID(), id, cl.nodes()))
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
		if !sleep(ctx, wait) {
			n.keepAddresses(merge(n.net.known.peersNow(), n.net.gossip.Members(), n.ID(), id, cl.nodes()))
			return
		}
	}
}
