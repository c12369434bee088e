package admin

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// listedAlarms is how many overdue alarms or messages an EntityKind lists at most.
const listedAlarms = 10

// An EntityKind summarizes a kind of package entity.
type EntityKind struct {
	Name string `json:"name"`
	Pool string `json:"pool,omitempty"` // empty if the entities run on the shards' owners
	// Overdue counts the overdue alarms, and Oldest has the first of them; see [entity.Overdue].
	Overdue int            `json:"overdue"`
	Oldest  []OverdueAlarm `json:"oldest"`
	// OverdueMessages counts the overdue messages that the kind has sent; see [entity.OverdueMessages].
	// Messages has up to 10 of those that are first in line for their sender and receiver. It prefers
	// those that have failed, and then the oldest.
	OverdueMessages int             `json:"overdue_messages"`
	Messages        []EntityMessage `json:"messages,omitempty"`
	// Unavailable lists the shards that did not answer. Their alarms and messages are not counted.
	Unavailable []int `json:"unavailable,omitempty"`
}

// An OverdueAlarm is an entity's alarm that should have completed.
type OverdueAlarm struct {
	Key Text      `json:"key"`
	Due time.Time `json:"due"`
}

// An Entity is the stored form of an entity, with its holder; see [entity.Info].
type Entity struct {
	Kind      string       `json:"kind"`
	Key       Text         `json:"key"`
	Shard     int          `json:"shard"`
	Pool      string       `json:"pool,omitempty"`
	Partition *int         `json:"partition,omitempty"` // nil without a pool
	Holder    string       `json:"holder,omitempty"`    // a node's name
	Token     node.Token   `json:"token,omitempty,string"`
	State     *Text        `json:"state,omitempty"` // nil if the entity does not exist
	Version   uint32       `json:"version"`
	Alarm     *EntityAlarm `json:"alarm,omitempty"`
}

// An EntityAlarm is an entity's alarm. Error and Retry are set once an attempt has failed.
type EntityAlarm struct {
	Due      time.Time `json:"due"`
	Failures int       `json:"failures"`
	Error    Text      `json:"error,omitempty"`
	Retry    time.Time `json:"retry,omitzero"`
}

// EntityKinds returns the kinds of entities, sorted by name.
func (c *Client) EntityKinds(ctx context.Context) ([]EntityKind, error) {
	page, err := get[Page[EntityKind]](ctx, c, "entity-kinds", nil)
	return page.Items, err
}

// Entity returns the state, holder and alarm of a key. The error matches node.ErrNotFound only if
// there is no such kind.
func (c *Client) Entity(ctx context.Context, kind, key string) (Entity, error) {
	return get[Entity](ctx, c, "entity", url.Values{"kind": {kind}, "key": {key}})
}

func (c *call) entityKinds() ([]EntityKind, error) {
	return c.kindSummary.get(c.ctx(), func(ctx context.Context) ([]EntityKind, error) {
		ctx, cancel := context.WithTimeout(ctx, c.allow(surveyTimeout/2))
		defer cancel()
		kinds, err := entity.Kinds(ctx, c.node)
		return syncx.Map(kinds, func(kind entity.KindInfo) EntityKind { return c.summarizeKind(ctx, kind) }), err
	})
}

func (c *call) summarizeKind(ctx context.Context, kind entity.KindInfo) EntityKind {
	k := EntityKind{Name: kind.Name, Pool: kind.Pool, Oldest: []OverdueAlarm{}}
	var mu sync.Mutex // guards k
	var reading sync.WaitGroup
	for shard := range c.node.Shards() {
		reading.Go(func() { // Stops with ctx.
			alarms, err := entity.Overdue(ctx, c.node, kind.Name, shard.ID())
			count, messages, failed := c.firstMessages(ctx, kind.Name, shard.ID())
			mu.Lock()
			defer mu.Unlock()
			k.OverdueMessages, k.Messages = k.OverdueMessages+count, mostUrgent(append(k.Messages, messages...), listedAlarms)
			k.Overdue += len(alarms)
			if err != nil || failed != nil {
				k.Unavailable = append(k.Unavailable, shard.ID())
			}
			for _, a := range alarms[:min(len(alarms), listedAlarms)] {
				k.Oldest = append(k.Oldest, OverdueAlarm{Key: Text(a.Key), Due: a.Due.UTC()})
			}
		})
	}
	reading.Wait()
	slices.Sort(k.Unavailable)
	slices.SortFunc(k.Oldest, func(a, b OverdueAlarm) int { return cmp.Or(a.Due.Compare(b.Due), cmp.Compare(a.Key, b.Key)) })
	k.Oldest = k.Oldest[:min(len(k.Oldest), listedAlarms)]
	return k
}

func (c *call) entity() (Entity, error) {
	kind, key := c.required("kind"), c.required("key")
	if c.err != nil {
		return Entity{}, c.err
	}
	info, err := entity.Inspect(c.ctx(), c.node, kind, key)
	if err != nil {
		return Entity{}, err
	}
	e := Entity{Kind: kind, Key: Text(key), Shard: info.Shard, Pool: info.Pool, Holder: info.Holder, Token: info.Token, Version: info.Version}
	for m := range c.node.Members() {
		if m.ID == info.Holder {
			e.Holder = cmp.Or(m.Name, m.ID)
		}
	}
	if info.Pool != "" {
		e.Partition = &info.Partition
	}
	if info.Exists {
		e.State = new(Text(info.State))
	}
	if !info.Alarm.IsZero() {
		e.Alarm = &EntityAlarm{Due: info.Alarm.UTC(), Failures: info.AlarmFailures, Error: Text(info.AlarmError), Retry: info.AlarmRetry.UTC()}
	}
	return e, nil
}
