package node

import (
	"cmp"
	"context"
	"slices"

	"github.com/oarlock/oarlock/node/internal/cluster/moves"
)

// A timelineRecord is an event with the causes that have become known since the event was added.
type timelineRecord struct {
	TimelineEvent
	causes map[int]moves.Cause // by shard; guarded by timeline.mu
}

// learnCause asks a shard's new owner why the owner that the event names as Previous lost the shard.
func (n *Node) learnCause(ctx context.Context, record *timelineRecord, shard int, token Token) {
	change := n.moves.AskOwner(ctx, record.Member.ID, shard, token)
	if change.From.ID != record.Previous.ID { // This node has missed an owner, or got no answer.
		return
	}
	n.timeline.mu.Lock()
	defer n.timeline.mu.Unlock()
	record.causes[shard] = change.Cause
}

// byCause returns an event for each cause among the record's shards.
func (r *timelineRecord) byCause() (events []TimelineEvent) {
	if len(r.Shards) == 0 {
		return []TimelineEvent{r.TimelineEvent}
	}
	for _, shard := range slices.Sorted(slices.Values(r.Shards)) {
		e := r.TimelineEvent
		if e.Previous.ID != "" {
			e.Cause = string(cmp.Or(r.causes[shard], moves.Unknown))
		}
		if i := slices.IndexFunc(events, func(other TimelineEvent) bool { return other.Cause == e.Cause }); i >= 0 {
			events[i].Shards = append(events[i].Shards, shard)
			continue
		}
		e.Shards = []int{shard}
		events = append(events, e)
	}
	return events
}
