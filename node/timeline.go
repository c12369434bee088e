package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/cluster/moves"
	"github.com/oarlock/oarlock/node/internal/wire"
)

const (
	timelineLength = 500
	// timelineMerge is how long an event absorbs the same change of other shards. One failure can
	// move hundreds of shards, which must not push its cause off the timeline.
	timelineMerge = 10 * time.Second
	// timelinePrecision is the longest delay that an event does not report.
	timelinePrecision = 10 * time.Second
)

// A TimelineKind says what a [TimelineEvent] reports. Later releases may add kinds.
type TimelineKind string

// The kinds of timeline events.
const (
	TimelineJoined         TimelineKind = "joined" // this node saw Member for the first time
	TimelineRestarted      TimelineKind = "restarted"
	TimelineFailed         TimelineKind = "failed"
	TimelineReachable      TimelineKind = "reachable" // Member is back without a restart
	TimelineLeft           TimelineKind = "left"
	TimelineDraining       TimelineKind = "draining"
	TimelineUnfit          TimelineKind = "unfit"           // Member.Unfit has the reason
	TimelineFit            TimelineKind = "fit"             // Member is fit for work again
	TimelineOwner          TimelineKind = "owner"           // Member became the owner of Shards
	TimelineReplicaAdded   TimelineKind = "replica_added"   // replicas of Shards were assigned to Member
	TimelineReplicaRemoved TimelineKind = "replica_removed" // replicas of Shards were taken from Member
)

// A TimelineEvent is a change in the cluster that a node has observed.
type TimelineEvent struct {
	Time     time.Time // by the observing node's wall clock
	Kind     TimelineKind
	Member   Member
	Previous Member // with TimelineOwner, the former owner if it is known
	Shards   []int  // sorted
	// MaxDelay is set with TimelineOwner if this node, which had no replica of Shards, had not seen
	// their owner for more than 10 s. The change may have happened that long before Time.
	MaxDelay time.Duration
	// Cause says why Previous lost Shards: "crash" or "lease_expired", or a handover for "shutdown", "drain",
	// "balance" or "unfit". It is "unknown" until the new owner has named the cause, which takes about a second.
	Cause string
}

// Timeline returns the last 500 changes of members, owners and replicas that this node has
// observed since it was opened, oldest first. The same change of several shards within 10 s is one
// event. For a shard without a replica on this node, only [Node.Health] notices a new owner.
//
// Timeline does not contact other nodes and never blocks. The members' tags must not be modified.
func (n *Node) Timeline() []TimelineEvent {
	t := &n.timeline
	t.mu.Lock()
	var events []TimelineEvent
	for _, record := range t.events {
		events = append(events, record.byCause()...)
	}
	t.mu.Unlock()
	events = events[max(len(events)-timelineLength, 0):]
	for i := range events {
		for _, m := range []*Member{&events[i].Member, &events[i].Previous} {
			if m.Name == "" { // A node that has just started learns owners before their names.
				*m = n.memberOf(m.ID)
			}
		}
	}
	return events
}

// timeline keeps the recent events. The zero value is ready.
type timeline struct {
	mu     sync.Mutex // guards the fields below
	events []*timelineRecord
	owners map[int]*seenOwner // by shard
}

// A seenOwner is the newest owner of a shard that this node has seen.
type seenOwner struct {
	member Member
	token  Token
	// unwatchedSince is the time from which a change may have gone unnoticed. It is zero while a
	// local replica reports each change.
	unwatchedSince time.Time
}

// noteMember records an event that concerns a node and, optionally, one of its shards.
func (n *Node) noteMember(kind TimelineKind, id string, shards ...int) {
	e := TimelineEvent{Kind: kind, Member: n.memberOf(id), Shards: shards}
	n.timeline.mu.Lock()
	defer n.timeline.mu.Unlock()
	n.timeline.addLocked(e)
}

// noteOwner records a shard's owner, unless that ownership or a later one is already known.
func (n *Node) noteOwner(shard int, id string, token Token) {
	m, t := n.memberOf(id), &n.timeline
	hasReplica := n.cluster.Load().Shards[shard].ReplicaOn(n.ID()) != 0
	t.mu.Lock()
	defer t.mu.Unlock()
	seen := t.ownerLocked(shard)
	if token < seen.token {
		return
	}
	if token > seen.token {
		e := TimelineEvent{Kind: TimelineOwner, Member: m, Previous: seen.member, Shards: []int{shard}}
		if delay := time.Since(seen.unwatchedSince); !seen.unwatchedSince.IsZero() && delay > timelinePrecision {
			e.MaxDelay = delay
		}
		record := t.addLocked(e)
		if e.Previous.ID != "" {
			n.start(func(ctx context.Context) { n.learnCause(ctx, record, shard, token) })
		}
		seen.member, seen.token = m, token
	}
	seen.unwatchedSince = time.Time{}
	if !hasReplica {
		seen.unwatchedSince = time.Now()
	}
}

// noteUnwatched records that no local replica reports the owners of a shard.
func (t *timeline) noteUnwatched(shard int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if seen := t.ownerLocked(shard); seen.unwatchedSince.IsZero() {
		seen.unwatchedSince = time.Now()
	}
}

func (t *timeline) ownerLocked(shard int) *seenOwner {
	if t.owners == nil {
		t.owners = map[int]*seenOwner{}
	}
	if t.owners[shard] == nil {
		t.owners[shard] = &seenOwner{}
	}
	return t.owners[shard]
}

// addLocked returns the record that has the event.
func (t *timeline) addLocked(e TimelineEvent) *timelineRecord {
	e.Time = time.Now()
	for i := len(t.events) - 1; len(e.Shards) > 0 && i >= 0 && e.Time.Sub(t.events[i].Time) < timelineMerge; i-- {
		old := t.events[i]
		related := old.Kind == e.Kind || old.Member.ID == e.Member.ID
		if related && slices.Contains(old.Shards, e.Shards[0]) {
			break // Merging further back would reorder the changes of this shard.
		}
		sameChange := old.Kind == e.Kind && old.Member.ID == e.Member.ID && old.Previous.ID == e.Previous.ID
		if sameChange && (old.MaxDelay == 0) == (e.MaxDelay == 0) {
			old.MaxDelay = max(old.MaxDelay, e.MaxDelay)
			old.Shards = append(old.Shards, e.Shards...)
			return old
		}
	}
	if len(t.events) == timelineLength {
		t.events = slices.Delete(t.events, 0, 1)
	}
	record := &timelineRecord{e, map[int]moves.Cause{}}
	t.events = append(t.events, record)
	return record
}

// noteReplicas records the changes of the shard map, until ctx ends.
func (n *Node) noteReplicas(ctx context.Context) {
	cl := n.cluster.Load()
	last := make([]*wire.ReplicaSet, len(cl.Shards))
	noteMissing := func(kind TimelineKind, shard int, set, from *wire.ReplicaSet) {
		for _, r := range set.GetReplicas() {
			if !slices.ContainsFunc(from.GetReplicas(), func(x *wire.Replica) bool { return x.GetNode() == r.GetNode() }) {
				n.noteMember(kind, r.GetNode(), shard)
			}
		}
	}
	for {
		changed := cl.Changed.Next()
		for i, s := range cl.Shards {
			now := s.Layout()
			if last[i] != nil && last[i] != now {
				noteMissing(TimelineReplicaAdded, i, now, last[i])
				noteMissing(TimelineReplicaRemoved, i, last[i], now)
			}
			if last[i] != now && s.ReplicaOn(n.ID()) == 0 {
				n.timeline.noteUnwatched(i)
			}
			last[i] = now
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
