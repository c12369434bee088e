package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/cluster/moves"
)

// An Event is an entry of the timeline of the node that answered.
type Event struct {
	Time time.Time `json:"time"`
	// Kind is a [node.TimelineKind], or "admin" for a change made through this handler.
	Kind    string `json:"kind"`
	Node    string `json:"node,omitempty"` // name of the node concerned
	Shards  []int  `json:"shards,omitempty"`
	Text    string `json:"text"` // for people; may change
	Warning bool   `json:"warning,omitempty"`
	// Cause says why a shard has a new owner; see HolderChange.Cause.
	Cause string `json:"cause,omitempty"`
}

// Events returns the recent events, newest first. Changes made through the API name keys and locks,
// so they are included only with [PermRead].
func (c *Client) Events(ctx context.Context) ([]Event, error) {
	return getItems[Event](ctx, c, "events")
}

func (c *call) events() ([]Event, error) {
	var events []Event
	timeline := c.node.Timeline()
	label := distinctLabels(timeline)
	for _, e := range timeline {
		text := describeEvent(e, label)
		if cause := moves.Cause(e.Cause); cause != "" && cause != moves.Unknown {
			text += ": " + describeCause(cause, label(e.Previous))
		}
		if e.MaxDelay > 0 {
			text += " (noticed up to " + age(seconds(e.MaxDelay)) + " late)"
		}
		events = append(events, Event{
			Time: e.Time, Kind: string(e.Kind), Node: e.Member.Label(), Shards: e.Shards, Cause: e.Cause,
			Text: text, Warning: e.Kind == node.TimelineFailed || e.Kind == node.TimelineUnfit,
		})
	}
	if c.access.Has(PermRead) {
		events = append(events, c.changes.list()...)
	}
	slices.SortStableFunc(events, func(a, b Event) int { return a.Time.Compare(b.Time) })
	slices.Reverse(events)
	return events, nil
}

// distinctLabels returns a function that names the nodes of a timeline. It adds the start of the UUID to a name
// that several nodes have had. A rebuilt node would otherwise seem to gain and to lose the same shards.
func distinctLabels(timeline []node.TimelineEvent) func(node.Member) string {
	firstID := map[string]string{} // by name
	isShared := map[string]bool{}
	for _, e := range timeline {
		for _, m := range []node.Member{e.Member, e.Previous} {
			name := m.Label()
			firstID[name] = cmp.Or(firstID[name], m.ID)
			isShared[name] = isShared[name] || firstID[name] != m.ID
		}
	}
	return func(m node.Member) string {
		if isShared[m.Label()] {
			return withID(Printable(m.Label()), m.ID)
		}
		return Printable(m.Label())
	}
}

// withID tells a node from others of the same name.
func withID(name, id string) string { return fmt.Sprintf("%s (%.8s)", name, id) }

func describeEvent(e node.TimelineEvent, label func(node.Member) string) string {
	name := label(e.Member)
	shards := describeShards(e.Shards)
	switch e.Kind {
	case node.TimelineReachable:
		return name + " is reachable again"
	case node.TimelineUnfit:
		return name + " is unfit for work: " + e.Member.Unfit.Describe()
	case node.TimelineFit:
		return name + " is fit for work again"
	case node.TimelineDraining:
		return name + " began to drain"
	case node.TimelineReplicaAdded:
		return fmt.Sprintf("%s was assigned %s", name, shards)
	case node.TimelineReplicaRemoved:
		return fmt.Sprintf("%s is no longer assigned %s", name, shards)
	case node.TimelineOwner:
		switch e.Previous.ID {
		case "":
			return fmt.Sprintf("%s owns %s", name, shards)
		case e.Member.ID:
			return fmt.Sprintf("%s regained %s", name, shards)
		}
		return fmt.Sprintf("%s took over %s from %s", name, shards, label(e.Previous))
	}
	return name + " " + string(e.Kind)
}

// describeShards names a few shards, and counts many. No count includes the system shard.
func describeShards(shards []int) string {
	const named = 8
	return base.WithSystemShard(shards, func(user []int) string {
		if len(user) <= named {
			return base.ShardList(user)
		}
		return count(len(user), "shard")
	})
}
