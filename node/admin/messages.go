package admin

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/entity"
)

const (
	// maxCountedMessages is how many overdue messages of a shard are counted at most.
	maxCountedMessages = 10_000
	// listedMessages is how many messages of one sender are listed at most.
	listedMessages = 100
)

// An EntityMessage is a message that waits for its delivery; see [entity.Message].
type EntityMessage struct {
	ID        string    `json:"id"`
	From      Text      `json:"from"`
	ToKind    string    `json:"to_kind"`
	ToKey     Text      `json:"to_key"`
	Operation string    `json:"operation"`
	Request   Text      `json:"request"`
	Sent      time.Time `json:"sent"`
	Failures  int       `json:"failures"`
	Error     Text      `json:"error,omitempty"`
}

// EntityMessages returns up to 100 overdue messages that an entity has sent, oldest first.
func (c *Client) EntityMessages(ctx context.Context, kind, key string) ([]EntityMessage, error) {
	page, err := get[Page[EntityMessage]](ctx, c, "entity-messages", url.Values{"kind": {kind}, "key": {key}})
	return page.Items, err
}

// DiscardMessage deletes a message that the entity with the given key has sent; see [entity.Discard].
func (c *Client) DiscardMessage(ctx context.Context, kind, key, id string) error {
	return post(ctx, c, "discard-message", url.Values{"kind": {kind}, "key": {key}, "id": {id}})
}

func (c *call) discardMessage() error {
	kind, key, id := c.required("kind"), c.required("key"), c.required("id")
	if c.err != nil {
		return c.err
	}
	defer c.kindSummary.forget()
	return entity.Discard(c.ctx(), c.node, kind, key, id)
}

// firstMessages counts a shard's overdue messages, and returns the oldest that wait for no other.
func (c *call) firstMessages(ctx context.Context, kind string, shard int) (count int, first []EntityMessage, _ error) {
	seen := map[[3]string]bool{}
	for m, err := range entity.OverdueMessages(ctx, c.node, kind, shard) {
		if err != nil || count == maxCountedMessages {
			return count, first, err
		}
		count++
		if pair := [3]string{m.From, m.ToKind, m.ToKey}; !seen[pair] {
			seen[pair], first = true, oldestMessages(append(first, messageOf(m)))
		}
	}
	return count, first, nil
}

// entityView is an entity with its overdue messages.
type entityView struct {
	Entity
	Messages []EntityMessage
}

func (c *call) entityView() (v entityView, err error) {
	if v.Entity, err = c.entity(); err != nil {
		return v, err
	}
	for m, err := range entity.OverdueMessages(c.ctx(), c.node, v.Kind, v.Shard) {
		if err != nil || len(v.Messages) == listedMessages {
			return v, err
		} else if Text(m.From) == v.Key {
			v.Messages = append(v.Messages, messageOf(m))
		}
	}
	return v, nil
}

func (c *call) entityMessages() ([]EntityMessage, error) {
	v, err := c.entityView()
	return v.Messages, err
}

func oldestMessages(all []EntityMessage) []EntityMessage {
	slices.SortFunc(all, func(a, b EntityMessage) int { return cmp.Compare(a.ID, b.ID) })
	return all[:min(len(all), listedAlarms)]
}

func messageOf(m entity.Message) EntityMessage {
	return EntityMessage{
		ID: m.ID, From: Text(m.From), ToKind: m.ToKind, ToKey: Text(m.ToKey), Operation: m.Operation,
		Request: Text(m.Request), Sent: m.Sent.UTC(), Failures: m.Failures, Error: Text(m.Error),
	}
}
