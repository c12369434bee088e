package httpproxy

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// keyRefresh is how often a key is fetched again, which corrects the drift between two clocks.
const keyRefresh = 10 * time.Minute

// peerKey is the key of another node's process.
type peerKey struct {
	secret   []byte        // nil if the process runs 0.1.0
	nonce    uint64        // identifies the process
	ahead    time.Duration // that process's age minus this one's
	fetched  time.Duration // this process's age at the time
	rejected bool

	takesReferences bool // the process is newer than 0.2.0
}

// keyring fetches and caches the keys of other nodes.
type keyring struct {
	rt       *base.Runtime
	peers    *peer.Client
	prefetch sync.Once

	mu   sync.Mutex         // guards keys
	keys map[string]peerKey // by node
}

// get returns the key of a node. If the cached key is in doubt and cannot be fetched again, get
// returns it anyway and leaves the decision to the receiver.
func (k *keyring) get(ctx context.Context, m membership.Member) (peerKey, error) {
	key, known, current := k.cached(m)
	if current {
		return key, nil
	}
	fresh, err := k.fetch(ctx, m)
	if err != nil && known && ctx.Err() == nil {
		return key, nil
	}
	return fresh, err
}

// reject notes that a node did not accept its key.
func (k *keyring) reject(node string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if key, ok := k.keys[node]; ok {
		key.rejected = true
		k.keys[node] = key
	}
}

func (k *keyring) cached(m membership.Member) (key peerKey, known, current bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	key, known = k.keys[m.ID]
	return key, known, known && key.nonce == m.Nonce && !key.rejected
}

func (k *keyring) fetch(ctx context.Context, m membership.Member) (peerKey, error) {
	key := peerKey{nonce: m.Nonce, fetched: k.peers.Age()}
	var reply wire.ForwardKeyReply
	err := k.peers.CallBriefly(ctx, m.ID, wire.MethodForwardKey, &wire.ForwardKeyRequest{Header: k.peers.Header()}, &reply)
	switch {
	case peer.UnknownMethod(err): // 0.1.0 lacks the method.
	case err != nil:
		return peerKey{}, fmt.Errorf("fetch the forwarding key: %w", err)
	case reply.GetNode() != m.ID:
		return peerKey{}, fmt.Errorf("fetch the forwarding key: node %s is at that address now", reply.GetNode())
	default:
		key.takesReferences = reply.GetTakesTickets()
		key.secret, key.nonce, key.ahead = reply.GetKey(), reply.GetNonce(), time.Duration(reply.GetAge())-k.peers.Age()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.keys[m.ID] = key
	return key, nil
}

// startPrefetch keeps the keys of all possible owners up to date from now on. A closed node still
// forwards requests, but can no longer fetch a key.
func (k *keyring) startPrefetch() {
	k.prefetch.Do(func() {
		k.rt.Tasks.Go(func() { // Stops with the node.
			for {
				changed := k.peers.Gossip.Changed()
				if !syncx.SleepOrWake(k.rt.Ctx, changed, k.refresh(k.rt.Ctx, false)) {
					return
				}
			}
		})
	})
}

// refresh fetches the keys that are missing or old, and drops those of forgotten nodes. It returns
// when to run again. Unless all is set, it skips the nodes without replicas.
func (k *keyring) refresh(ctx context.Context, all bool) time.Duration {
	cluster := k.peers.Cluster()
	if cluster == "" {
		return k.rt.AttemptTimeout()
	}
	ctx, cancel := context.WithTimeout(ctx, k.rt.AttemptTimeout())
	defer cancel()
	var wg sync.WaitGroup
	next := keyRefresh
	for _, m := range k.peers.Gossip.Select(func(m membership.Member) bool { return all || !m.NoReplicas }) {
		// A node that has just joined may hold partitions before gossip reports its cluster.
		foreign := m.Cluster != cluster && (m.Cluster != "" || !all)
		if m.ID == k.rt.ID.Node || foreign || !peer.Up(m) {
			continue
		}
		if key, _, current := k.cached(m); !current || k.peers.Age()-key.fetched >= keyRefresh {
			next = k.rt.AttemptTimeout()             // The next round retries a failed fetch.
			wg.Go(func() { _, _ = k.fetch(ctx, m) }) // Stops when answered or when ctx ends.
		}
	}
	wg.Wait()
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.keys, func(node string, _ peerKey) bool {
		_, known := k.peers.Gossip.Addr(node)
		return !known
	})
	return next
}
