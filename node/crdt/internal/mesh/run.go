package mesh

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/crdt/internal/state"
)

const (
	// minRoundInterval keeps frequent writes from waking the scheduler each time.
	minRoundInterval = 10 * time.Millisecond
	// The interval between repairs doubles from the minimum to the maximum while nothing changes.
	minRepairInterval = time.Second
	maxRepairInterval = 4 * time.Second
	// expireBatch is the number of keys that expire in one round, while readers wait.
	expireBatch = 4096
)

// run expires entries and starts the conversations that are due, until ctx ends.
func (r *Replica) run(ctx context.Context) {
	var conversations sync.WaitGroup
	defer conversations.Wait()
	var repairs repairSchedule
	for ctx.Err() == nil {
		repair := repairs.due(r.checksum)
		// Gossip does not announce that it has forgotten a member, so each repair looks too.
		if r.peers.stale.Swap(false) || repair {
			r.peers.update(slices.Collect(r.node.Members()))
		}
		if repair {
			r.peers.probeNeighbour()
		}
		var lastWrite uint64
		var untilExpiry time.Duration
		r.View(func(s *state.State, now time.Duration) {
			untilExpiry, lastWrite = s.Expire(now, expireBatch)-now, s.LastWrite()
		})
		tasks, untilTask := r.peers.start(lastWrite)
		for _, t := range tasks {
			conversations.Go(func() { r.perform(ctx, t) }) // Stops when done, or when ctx ends.
		}
		next := time.After(min(untilExpiry, untilTask, time.Until(repairs.next)))
		time.Sleep(minRoundInterval)
		select {
		case <-next:
		case <-r.wake:
		case <-ctx.Done():
		}
	}
}

// perform carries out a task and records the result.
func (r *Replica) perform(ctx context.Context, t task) {
	c := &conversation{Replica: r, peer: t.peer.id, acked: t.acked}
	err := c.repair(ctx, t.need)
	if err == nil && c.acked < t.lastWrite {
		err = c.push(ctx, r.writer, c.acked)
	}
	if r.peers.finish(t, c.acked, err) && ctx.Err() == nil {
		r.node.Logger().Debug("cannot reach a replica of a CRDT", "name", r.topic, "peer", c.peer, "err", err)
	}
	r.signal()
}

// A repairSchedule spaces out the repairs of an idle value.
type repairSchedule struct {
	next     time.Time
	interval time.Duration
	checksum uint64 // at the last repair
}

// due reports whether it is time for a repair, and if so schedules the next one.
func (s *repairSchedule) due(checksum func() uint64) bool {
	if time.Now().Before(s.next) {
		return false
	}
	if sum := checksum(); sum != s.checksum {
		s.checksum, s.interval = sum, 0
	}
	s.interval = min(max(2*s.interval, minRepairInterval), maxRepairInterval)
	s.next = time.Now().Add(s.interval)
	return true
}
