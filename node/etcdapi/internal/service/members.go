package service

import (
	"context"
	"errors"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/etcdapi/internal/store"
)

// askTimeout limits the wait for another node's client URLs.
const askTimeout = 500 * time.Millisecond

// members finds the nodes that serve a keyspace, and their client URLs.
type members struct {
	node    *node.Node
	topic   string
	self    uint64
	cluster atomic.Uint64 // zero until the node belongs to a cluster
	close   func()

	advertised chan struct{} // signals that this node has a new URL

	mu   sync.Mutex          // guards urls
	urls map[string][]string // the last known URLs of each node, by its ID
}

func openMembers(n *node.Node, k *store.Keyspace) (_ *members, err error) {
	m := &members{node: n, topic: k.Root + "urls", self: numberOf(n.ID()), urls: map[string][]string{n.ID(): nil}}
	m.advertised = make(chan struct{}, 1)
	m.close, err = n.Answer(m.topic, m.answer)
	return m, err
}

// answer takes the URLs of the asking node, and returns those of this node.
func (m *members) answer(_ context.Context, from string, question []byte) ([]byte, error) {
	m.mu.Lock()
	m.urls[from] = strings.Fields(string(question))
	m.mu.Unlock()
	return m.ownURLs(), nil
}

func (m *members) ownURLs() []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return []byte(strings.Join(m.urls[m.node.ID()], " "))
}

func (m *members) advertise(url string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.urls[m.node.ID()] = append(m.urls[m.node.ID()], url)
	select {
	case m.advertised <- struct{}{}:
	default:
	}
}

// clusterID differs between keyspaces, because each is a cluster of its own to clients.
func (m *members) clusterID() uint64 {
	if m.cluster.Load() == 0 {
		if id := m.node.Status().Cluster; id != "" {
			m.cluster.Store(numberOf(id + m.topic))
		}
	}
	return m.cluster.Load()
}

// exchange trades URLs with the running nodes. Both sides remember the URLs, so that a node can still
// list the other members when it is partitioned.
func (m *members) exchange(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for n := range m.node.Members() {
		mayAnswer := n.State == node.MemberAlive || n.State == node.MemberSuspect
		if mayAnswer && n.ID != m.node.ID() {
			asking.Go(func() { m.refresh(ctx, n.ID) }) // Stops when ctx ends.
		}
	}
	asking.Wait()
}

// list returns the members with their last known URLs, and forgets the nodes that gossip has forgotten.
func (m *members) list() (list []*pb.Member) {
	nodes := slices.Collect(m.node.Members())
	m.mu.Lock()
	defer m.mu.Unlock()
	known := map[string]bool{m.node.ID(): true}
	for _, n := range nodes {
		known[n.ID] = true
		if urls, serves := m.urls[n.ID]; serves {
			list = append(list, &pb.Member{ID: numberOf(n.ID), Name: n.Name, PeerURLs: []string{"oarlock://" + n.Addr}, ClientURLs: urls})
		}
	}
	maps.DeleteFunc(m.urls, func(id string, _ []string) bool { return !known[id] })
	return list
}

func (m *members) refresh(ctx context.Context, id string) {
	answer, err := m.node.Ask(ctx, id, m.topic, m.ownURLs())
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		m.urls[id] = strings.Fields(string(answer))
	} else if errors.Is(err, node.ErrNotFound) {
		delete(m.urls, id)
	}
}

// numberOf converts an ID to etcd's form.
func numberOf(id string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(id)) // A hash returns no error.
	return h.Sum64()
}
