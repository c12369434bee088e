package router

import (
	"context"
	"sync"
	"time"
)

// This file serves owners up to release 0.4.0, which do not know wire.MethodNodeBatch.

// olderPeerMemory is how long each shard's batches are sent separately after such an owner has refused one.
const olderPeerMemory = 10 * time.Second

func (s *Set) noteOlderPeer() { s.batcher.splitUntil.Store(int64(s.rt.Clock.Fast() + olderPeerMemory)) }

func (s *Set) hasOlderPeer() bool { return int64(s.rt.Clock.Fast()) < s.batcher.splitUntil.Load() }

// sendSeparately sends one request for each shard of n.
func (s *Set) sendSeparately(ctx context.Context, n *nodeBatch) {
	var requests sync.WaitGroup
	for _, b := range n.shards {
		requests.Go(func() { s.sendAlone(ctx, n.node, b) }) // Stops with ctx.
	}
	requests.Wait()
}
