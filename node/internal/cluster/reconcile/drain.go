package reconcile

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/cluster/planner"
)

// drainPoll is how often Drain checks whether it has finished.
const drainPoll = 200 * time.Millisecond

// abandonedDrainTimeout is how long a node keeps draining after the last Drain call has given up.
// Draining forever would be a trap: when the next node is drained or lost, there would be one node
// fewer to take its replicas.
const abandonedDrainTimeout = 2 * time.Minute

// ErrUndone ends the calls of Drain that are running when the drain is undone.
var ErrUndone = fmt.Errorf("%w: the drain was undone", base.ErrConflict)

// drainState is the state of this node's own drain.
type drainState struct {
	mu          sync.Mutex // guards the fields below
	calls       int        // number of Drain calls that have begun
	ended       int        // number of calls that have returned
	announcedAt time.Time  // when the drain was announced; zero if not draining

	completed atomic.Bool // a call succeeded, so the node drains until the drain is undone
	undone    syncx.Notifier
}

// Drained reports whether a call of Drain has succeeded. It never blocks.
func (rc *Reconciler) Drained() bool { return rc.drains.completed.Load() }

// Drain asks the cluster to move all replicas off this node, and waits until none is left and
// otherWork returns nil.
func (rc *Reconciler) Drain(ctx context.Context, otherWork func() error) error {
	undone := rc.drains.undone.Next()
	announcedAt, err := rc.beginDrain()
	if err != nil {
		return fmt.Errorf("drain: %w", err)
	}
	completed := false
	defer func() { rc.endDrain(completed) }()
	for last := -1; ; {
		select {
		case <-undone:
			return fmt.Errorf("drain: %w", ErrUndone)
		default:
		}
		left, other := rc.ReplicasLeft(), otherWork()
		// Until the planner has seen the announcement, it may still assign replicas to this node.
		getsNoMore := rc.rt.Config.NoReplicas || time.Since(announcedAt) > 2*planner.Interval
		if len(left) == 0 && other == nil && getsNoMore {
			completed = true
			rc.rt.Log.Info("drained")
			return nil
		}
		if len(left) != last {
			last = len(left)
			rc.rt.Log.Info("draining", "count", len(left))
		}
		if syncx.Sleep(ctx, drainPoll) {
			continue
		}
		if len(left) == 0 && other != nil {
			return fmt.Errorf("drain: %w: %w", other, context.Cause(ctx))
		} else if len(left) == 0 {
			return fmt.Errorf("drain: other nodes may not know of the drain yet: %w", context.Cause(ctx))
		}
		stuck := fmt.Errorf("drain: this node still has replicas of shards %s: %s", strings.Join(left, ", "), rc.drainObstacle())
		return errors.Join(stuck, other, context.Cause(ctx))
	}
}

// beginDrain registers a Drain call and returns when the drain was announced to the other nodes.
func (rc *Reconciler) beginDrain() (announcedAt time.Time, err error) {
	d := &rc.drains
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.announcedAt.IsZero() {
		if err := rc.peers.Gossip.Update(func(r *membership.Record) { r.Drains = true }); err != nil {
			return announcedAt, err
		}
		d.announcedAt = time.Now()
	}
	d.calls++
	return d.announcedAt, nil
}

// endDrain records that a Drain call has either completed or given up.
func (rc *Reconciler) endDrain(completed bool) {
	d := &rc.drains
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ended++
	if completed && !d.announcedAt.IsZero() {
		d.completed.Store(true)
	}
	calls := d.calls
	if d.completed.Load() || d.ended < calls {
		return
	}
	rc.rt.Tasks.Go(func() { // The goroutine stops after the delay, or when the node ends.
		if !syncx.Sleep(rc.rt.Ctx, abandonedDrainTimeout) {
			return
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		// A node that is shutting down keeps draining, so that it receives no replicas.
		if d.calls == calls && !d.announcedAt.IsZero() && rc.peers.Gossip.Update(func(r *membership.Record) { r.Drains = r.Leaves }) == nil {
			d.announcedAt = time.Time{}
		}
	})
}

// Undrain ends this node's drain, if there is one, so that the node gets replicas again.
func (rc *Reconciler) Undrain() error {
	d := &rc.drains
	d.mu.Lock()
	defer d.mu.Unlock()
	stopping := false
	err := rc.peers.Gossip.Update(func(r *membership.Record) {
		stopping = r.Leaves
		r.Drains = r.Drains && stopping
	})
	if stopping || errors.Is(err, membership.ErrClosed) {
		return fmt.Errorf("%w: the node is shutting down", base.ErrConflict)
	}
	if err != nil || d.announcedAt.IsZero() {
		return err
	}
	d.announcedAt = time.Time{}
	d.completed.Store(false)
	d.undone.Notify()
	rc.rt.Log.Info("the drain was undone")
	return nil
}

// undrainIfNeeded ends a completed drain once the planner has used this node as a last resort. The
// node must no longer report that its directory can be deleted.
func (rc *Reconciler) undrainIfNeeded() {
	if rc.Drained() && len(rc.ReplicasLeft()) > 0 && rc.Undrain() == nil {
		rc.rt.Log.Warn("this drained node takes replicas again, because no other node can")
	}
}

// ReplicasLeft returns the shards that have, or are assigned, a replica on this node.
func (rc *Reconciler) ReplicasLeft() []string {
	var left []string
	for _, local := range rc.shards.Locals {
		if local.Replica() != nil || local.ReplicaOn(rc.rt.ID.Node) != 0 {
			left = append(left, fmt.Sprint(local.ID))
		}
	}
	return left
}

// drainObstacle explains why replicas have not moved off this node. Three other nodes are always
// enough, because a shard with more than three replicas gives some up when there are too few nodes.
func (rc *Reconciler) drainObstacle() string {
	format := rc.cluster.CommonFormat()
	others := slices.DeleteFunc(rc.peers.Gossip.Members(), func(m membership.Member) bool {
		return m.ID == rc.rt.ID.Node || m.Cluster != rc.cluster.Plan.GetCluster() || !peer.Healthy(m) || m.NoReplicas || m.Drains || m.Leaves || m.MaxVersion < format
	})
	// Report a lost quorum first, because another node would not help then.
	for _, local := range rc.shards.Locals {
		if rep := local.Replica(); rep != nil && local.ReplicaOn(rc.rt.ID.Node) != 0 {
			if why := rc.peers.NoQuorum(uint32(local.ID), slices.Collect(maps.Values(rep.Voting()))); why != "" {
				return why
			}
		}
	}
	for _, local := range rc.shards.Locals {
		if local.ReplicaOn(rc.rt.ID.Node) == 0 {
			continue
		}
		able := 0
		for _, m := range others {
			// A node whose disk is nearly full keeps its replicas but gets no new ones.
			if !m.Low || local.ReplicaOn(m.ID) != 0 {
				able++
			}
		}
		if want := min(len(local.Replicas()), 3); able < want {
			return fmt.Sprintf("shards have %d replicas and only %d other nodes could take them: start another", want, able)
		}
	}
	return "they are being moved"
}
