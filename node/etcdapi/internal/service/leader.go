package service

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"github.com/oarlock/oarlock/node/etcdapi/internal/store"
)

const (
	probeInterval = 500 * time.Millisecond
	// probeTimeout is longer than an ordinary failover, which then ends no stream.
	probeTimeout = 3 * time.Second
)

// A leaderMonitor knows whether this node reaches the shard's owner.
type leaderMonitor struct {
	contact atomic.Pointer[contact]
	reached chan struct{} // closed when the owner has answered for the first time
}

// A contact is a period in which every probe is answered. Its context ends with that period.
type contact struct {
	ctx context.Context
	end context.CancelFunc
}

func newLeaderMonitor() *leaderMonitor {
	m := &leaderMonitor{reached: make(chan struct{})}
	m.beginContact()
	return m
}

func (m *leaderMonitor) beginContact() {
	ctx, end := context.WithCancel(context.Background())
	m.contact.Store(&contact{ctx, end})
}

func (m *leaderMonitor) lost() bool { return m.contact.Load().ctx.Err() != nil }

// run probes the owner until ctx ends.
func (m *leaderMonitor) run(ctx context.Context, k *store.Keyspace) {
	ticker := time.NewTicker(probeInterval)
	defer ticker.Stop()
	markReached := sync.OnceFunc(func() { close(m.reached) })
	for ctx.Err() == nil {
		answered := probe(ctx, k)
		switch {
		case ctx.Err() != nil:
		case !answered:
			m.contact.Load().end()
		case m.lost():
			m.beginContact()
		}
		if answered {
			markReached()
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
}

// probe reports whether a linearizable read succeeds. Unlike a call, a read does not wait for a handover.
func probe(ctx context.Context, k *store.Keyspace) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_, err := k.Snapshot().Revision(ctx)
	return err == nil || errors.Is(err, store.ErrNoRevision)
}

// onLoss calls fn when the contact ends, unless stop is called first.
func (m *leaderMonitor) onLoss(fn func()) (stop func() bool) {
	return context.AfterFunc(m.contact.Load().ctx, fn)
}

func requiresLeader(ctx context.Context) bool {
	return slices.Contains(metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataRequireLeaderKey), rpctypes.MetadataHasLeader)
}
