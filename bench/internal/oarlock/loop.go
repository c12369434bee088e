package oarlock

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/node/sweep"
)

// loopState is a member's share of a loop.
type loopState struct {
	once   sync.Once
	work   atomic.Int64   // the time for one key
	served []atomic.Int64 // the keys since the previous report, by shard
}

func (s *server) RunLoop(work time.Duration) (keys int, shards []int) {
	s.loop.work.Store(int64(work))
	s.loop.once.Do(s.startLoop)
	for shard := range s.loop.served {
		if count := s.loop.served[shard].Swap(0); count > 0 {
			keys += int(count)
			shards = append(shards, shard)
		}
	}
	return keys, shards
}

func (s *server) startLoop() {
	s.loop.served = make([]atomic.Int64, s.member.Shards+1)
	keys := make([]string, harness.LoopKeys)
	for i := range keys {
		keys[i] = strconv.Itoa(harness.LoopKeys + i)
	}
	l := sweep.Loop{Name: "bench", Every: time.Millisecond}
	l.Keys = func(context.Context) ([]string, error) { return keys, nil }
	l.Do = func(_ context.Context, p sweep.Part, _ string) error {
		s.loop.served[p.Index()].Add(1)
		time.Sleep(time.Duration(s.loop.work.Load()))
		return nil
	}
	// This stops with the node. An earlier failure fails the measurement.
	s.owning.Go(func() { _ = l.Run(context.Background(), s.Node) })
}
