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

	mu   sync.Mutex          // guards urls
	urls map[string][]string // the last answer of each node, by its ID
}

func openMembers(n *node.Node, k *store.Keyspace) (_ *members, err error) {
	m := &members{node: n, topic: k.Root + "urls", self: numberOf(n.ID()), urls: map[string][]string{n.ID(): nil}}
	m.close, err = n.Answer(m.topic, func(context.Context, string, []byte) ([]byte, error) {
		m.mu.Lock()
		defer m.mu.Unlock()
		return []byte(strings.Join(m.urls[n.ID()], " ")), nil
	})
	return m, err
}

func (m *members) advertise(url string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.urls[m.node.ID()] = append(m.urls[m.node.ID()], url)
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

// list needs no quorum. A node that does not answer keeps the URLs of its last answer.
func (m *members) list(ctx context.Context) (list []*pb.Member) {
	nodes := slices.Collect(m.node.Members())
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for _, n := range nodes {
		mayAnswer := n.State == node.MemberAlive || n.State == node.MemberSuspect
		if mayAnswer && n.ID != m.node.ID() {
			asking.Go(func() { m.refresh(ctx, n.ID) }) // Stops when ctx ends.
		}
	}
	asking.Wait()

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
	answer, err := m.node.Ask(ctx, id, m.topic, nil)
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
