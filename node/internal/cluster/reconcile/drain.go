package reconcile

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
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

// abandonedAfter is how long a drain may go without a caller and without progress before the node
// tells its peers. It leaves an operator the time to drain a second node on purpose.
const abandonedAfter = 20 * time.Second

// ErrUndone ends the calls of Drain that are running when the drain is undone.
var ErrUndone = fmt.Errorf("%w: the drain was undone", base.ErrConflict)

// drainState is the state of this node's own drain.
type drainState struct {
	mu          syncx.Mutex // guards the fields below, and is held while gossip announces them
	calls       int         // number of Drain calls that have begun
	ended       int         // number of calls that have returned
	announcedAt time.Time   // when the drain was announced; zero if not draining

	completed atomic.Bool // a call succeeded, so the node drains until the drain is undone
	undone    syncx.Notifier
}

// lock acquires mu. The wait needs no context, because an announcement takes only a moment.
func (d *drainState) lock() { _ = d.mu.Lock(context.Background()) }

// Drained reports whether a call of Drain has succeeded. It never blocks.
func (rc *Reconciler) Drained() bool { return rc.drains.completed.Load() }

// Drain asks the cluster to move all replicas off this node, and waits until none is left and
// otherWork returns nil.
func (rc *Reconciler) Drain(ctx context.Context, otherWork func() error) error {
	announcedAt, undone, err := rc.beginDrain(base.ContinuesDrain(ctx))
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
			return fmt.Errorf("drain: %w: %w", other, syncx.Cause(ctx))
		} else if len(left) == 0 {
			return fmt.Errorf("drain: other nodes may not know of the drain yet: %w", syncx.Cause(ctx))
		}
		stuck := fmt.Errorf("drain: this node still has replicas of shards %s: %s", strings.Join(left, ", "), rc.drainObstacle())
		return errors.Join(stuck, other, syncx.Cause(ctx))
	}
}

// beginDrain registers a Drain call and returns when the drain was announced to the other nodes. The next Undrain
// closes undone.
func (rc *Reconciler) beginDrain(onlyContinues bool) (announcedAt time.Time, undone <-chan struct{}, err error) {
	d := &rc.drains
	d.lock()
	defer d.mu.Unlock()
	if onlyContinues && d.announcedAt.IsZero() {
		return announcedAt, nil, ErrUndone
	}
	if d.announcedAt.IsZero() || rc.peers.Gossip.Self().DrainAbandoned {
		if err := rc.peers.Gossip.Update(func(r *membership.Record) { r.Drains, r.DrainAbandoned = true, false }); err != nil {
			return announcedAt, nil, err
		}
	}
	if d.announcedAt.IsZero() {
		d.announcedAt = time.Now()
	}
	d.calls++
	return d.announcedAt, d.undone.Next(), nil
}

// endDrain records that a Drain call has either completed or given up.
func (rc *Reconciler) endDrain(completed bool) {
	d := &rc.drains
	d.lock()
	defer d.mu.Unlock()
	d.ended++
	if completed && !d.announcedAt.IsZero() {
		d.completed.Store(true)
	}
	calls := d.calls
	if d.completed.Load() || d.ended < calls {
		return
	}
	rc.rt.Tasks.Go(func() { rc.expireDrain(calls) }) // Stops after abandonedDrainTimeout, or with the node.
}

// expireDrain announces that the drain is abandoned once it stalls, and later ends the drain. It changes
// nothing if Drain has been called more often than calls.
func (rc *Reconciler) expireDrain(calls int) {
	ctx, cancel := context.WithTimeout(rc.rt.Ctx, abandonedDrainTimeout)
	defer cancel()
	if rc.awaitStall(ctx) {
		rc.unlessCalledAgain(calls, rc.abandonLocked)
	}
	<-ctx.Done()
	if rc.rt.Ctx.Err() == nil {
		rc.unlessCalledAgain(calls, rc.expireLocked)
	}
}

// awaitStall waits until no replica has left this node for abandonedAfter. It returns false if ctx ends first.
func (rc *Reconciler) awaitStall(ctx context.Context) bool {
	left, progressAt := len(rc.ReplicasLeft()), time.Now()
	for time.Since(progressAt) < abandonedAfter {
		if !syncx.Sleep(ctx, planner.Interval) {
			return false
		}
		if now := len(rc.ReplicasLeft()); now < left {
			left, progressAt = now, time.Now()
		}
	}
	return true
}

// unlessCalledAgain calls change under the lock if the node still drains and no further call has begun.
func (rc *Reconciler) unlessCalledAgain(calls int, change func()) {
	d := &rc.drains
	d.lock()
	defer d.mu.Unlock()
	if d.calls == calls && !d.announcedAt.IsZero() {
		change()
	}
}

func (rc *Reconciler) abandonLocked() {
	if rc.peers.Gossip.Update(func(r *membership.Record) { r.DrainAbandoned = true }) == nil {
		rc.rt.Log.Info("the drain has no caller and makes no progress, so other drains count this node as staying")
	}
}

func (rc *Reconciler) expireLocked() {
	if rc.peers.Gossip.Update(stopDraining) == nil {
		rc.drains.announcedAt = time.Time{}
	}
}

// stopDraining withdraws a drain. A node that is shutting down keeps draining, so that it receives no replicas.
func stopDraining(r *membership.Record) {
	if !r.Leaves {
		r.Drains, r.DrainAbandoned = false, false
	}
}

// Undrain ends this node's drain, if there is one, so that the node gets replicas again.
func (rc *Reconciler) Undrain() error {
	d := &rc.drains
	d.lock()
	defer d.mu.Unlock()
	stopping := false
	err := rc.peers.Gossip.Update(func(r *membership.Record) {
		stopping = r.Leaves
		stopDraining(r)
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

// drainObstacle explains why replicas have not moved off this node. Three other nodes are
// enough, because a shard with more than three replicas gives some up unless undecided nodes could hold them.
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
	undecided := planner.Undecided(rc.peers, rc.cluster.WasRemoved)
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
		want := len(local.Replicas())
		if want > min(rc.cluster.Replicas(), able+len(undecided)) {
			want = min(want, 3)
		}
		if able < want {
			lack := fmt.Sprintf("shards have %d replicas and only %d other nodes could take them: start another", want, able)
			return strings.Join(append([]string{lack}, rc.adviceOn(undecided)...), "; ")
		}
	}
	return "they are being moved"
}

// adviceOn says for each undecided node why a drain waits for that node, and how to end the wait.
func (rc *Reconciler) adviceOn(undecided []string) (advice []string) {
	for _, id := range undecided {
		why := "it went down recently: start it again, or remove it if it will not return"
		if m, _ := rc.peers.Gossip.Member(id); peer.Up(m) {
			why = "its drain was abandoned: undrain it, or drain it again if it must leave too"
		}
		advice = append(advice, fmt.Sprintf("node %s counts as staying because %s", rc.peers.Label(id), why))
	}
	return advice
}
