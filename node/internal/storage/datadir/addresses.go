package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oarlock/oarlock/membership"
)

const (
	maxAddresses = 128 // most addresses that are remembered
	// maxAbsentAddresses limits how many of the remembered addresses belong to failed nodes without
	// replicas. Some are kept because such a node may be the only one that returns at its old
	// address.
	maxAbsentAddresses  = 16
	maxAddressFileBytes = 64 << 10 // most bytes that are read from the file
	// AddressSaveDelay delays the first write after a change, because changes come in bursts.
	AddressSaveDelay = time.Second
	// AddressSaveInterval is the minimum interval between later writes.
	AddressSaveInterval = 10 * time.Second
)

// AddressBook holds the last known addresses of the cluster's nodes, which are stored in a separate
// file in the data directory. They let a node find its peers when every address in Config.Join is
// stale.
//
// The addresses are only hints, because the node at an address always identifies itself. A file
// that is missing, damaged or unwritable costs only time and does not stop the node.
type AddressBook struct {
	dir *Dir

	mu    sync.Mutex // guards the fields below
	self  string     // address of the last process of this node that wrote the file
	peers map[string]string
}

// addressFile is the JSON content of the address file.
type addressFile struct {
	Own   string            `json:"own"`
	Peers map[string]string `json:"peers,omitempty"` // keyed by node UUID
}

// LoadAddresses reads the address file. If it fails, it returns an empty, usable set along with the
// error.
func LoadAddresses(d *Dir) (*AddressBook, error) {
	a := &AddressBook{dir: d, peers: map[string]string{}}
	f, err := d.fs.Open(d.Path(addrsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return a, nil
	}
	if err != nil {
		return a, fmt.Errorf("open %s: %w", d.Path(addrsFile), err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxAddressFileBytes))
	if err != nil {
		return a, fmt.Errorf("read %s: %w", d.Path(addrsFile), err)
	}
	var file addressFile
	if err := json.Unmarshal(b, &file); err != nil {
		return a, fmt.Errorf("read %s: %w", d.Path(addrsFile), err)
	}
	a.self = file.Own
	for _, id := range slices.Sorted(maps.Keys(file.Peers))[:min(len(file.Peers), maxAddresses)] {
		a.peers[id] = file.Peers[id]
	}
	return a, nil
}

// LastAddresses returns the addresses that a directory remembers of its node and of the peers. It
// neither locks nor changes the directory. An empty dir stands for a node without a directory.
func LastAddresses(dir string) (own string, peers []string) {
	if dir == "" {
		return "", nil
	}
	book, _ := LoadAddresses(&Dir{fs: vfs.Default, dir: dir}) // The node reports this error when it opens.
	return book.Previous(), slices.Sorted(maps.Values(book.Peers()))
}

// Previous returns the address of this node's previous process, or "" if it is unknown.
func (a *AddressBook) Previous() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.self
}

// Update records the given addresses and writes the file if they have changed. It must not be
// called concurrently.
func (a *AddressBook) Update(own string, peers map[string]string) error {
	if !a.set(own, peers) {
		return nil
	}
	b, err := json.Marshal(addressFile{own, peers})
	if err != nil {
		return fmt.Errorf("encode addresses: %w", err)
	}
	return a.dir.replace(addrsFile, append(b, '\n'))
}

// set stores the addresses in memory and reports whether they have changed. This process keeps
// them even if writing the file then fails.
func (a *AddressBook) set(own string, peers map[string]string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.self == own && maps.Equal(a.peers, peers) {
		return false
	}
	a.self, a.peers = own, peers
	return true
}

// MergeAddresses returns the peer addresses to remember, given the members that gossip reports: the
// current address of each live member and the last address of each member that is gone.
//
// The last argument lists the nodes that have replicas. A member that left is forgotten unless it
// is in that list, in which case it will return. While any other member is alive, and can therefore
// name the rest, only a few of the other absent nodes are kept. Otherwise the node would keep
// looking for every pod that ever died. If there are too many addresses, those of nodes with
// replicas are kept.
func MergeAddresses(peers map[string]string, members []membership.Member, self, cluster string, withReplicas []string) map[string]string {
	next, states, anyAlive := maps.Clone(peers), map[string]membership.State{}, false
	for _, m := range members {
		switch {
		case m.ID == self:
		case m.Cluster != cluster || m.State == membership.Left && !slices.Contains(withReplicas, m.ID):
			delete(next, m.ID)
		default:
			next[m.ID], states[m.ID] = m.Addr, m.State
			anyAlive = anyAlive || m.State == membership.Alive
		}
	}
	if anyAlive {
		// Gossip forgets old members, and a new process never learns of members that died before it
		// started.
		var failed, unknown []string
		for _, id := range slices.Sorted(maps.Keys(next)) {
			switch state, known := states[id]; {
			case slices.Contains(withReplicas, id) || known && state != membership.Failed:
			case known:
				failed = append(failed, id)
			default:
				unknown = append(unknown, id)
			}
		}
		gone := append(failed, unknown...)
		for _, id := range gone[min(len(gone), maxAbsentAddresses):] {
			delete(next, id)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(next)) {
		if len(next) <= maxAddresses {
			break
		}
		if !slices.Contains(withReplicas, id) {
			delete(next, id)
		}
	}
	return next
}

// Peers returns a copy of the other nodes' addresses, by UUID.
func (a *AddressBook) Peers() map[string]string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.peers)
}
