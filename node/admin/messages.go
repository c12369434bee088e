package admin

import (
	"cmp"
	"context"
	"net/http"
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

// An EntityBacklog has the overdue messages that an entity has sent.
type EntityBacklog struct {
	// Messages has up to 100 messages, oldest first. If there are more, it prefers those that have failed,
	// and then those that are first in line for their receivers.
	Messages []EntityMessage `json:"items"`
	Omitted  int             `json:"omitted,omitempty"` // counts the others
}

// EntityBacklog returns the overdue messages that an entity has sent.
func (c *Client) EntityBacklog(ctx context.Context, kind, key string) (EntityBacklog, error) {
	return get[EntityBacklog](ctx, c, "entity-messages", url.Values{"kind": {kind}, "key": {key}})
}

// EntityMessages returns only the list of [Client.EntityBacklog].
func (c *Client) EntityMessages(ctx context.Context, kind, key string) ([]EntityMessage, error) {
	backlog, err := c.EntityBacklog(ctx, kind, key)
	return backlog.Messages, err
}

// DiscardMessage deletes a message that the entity with the given key has sent; see [entity.Discard].
func (c *Client) DiscardMessage(ctx context.Context, kind, key, id string) error {
	return post(ctx, c, "discard-message", url.Values{"kind": {kind}, "key": {key}, "id": {id}})
}

// DiscardMessages deletes all messages from one entity to another, and returns their number; see
// [entity.DiscardAll].
func (c *Client) DiscardMessages(ctx context.Context, kind, key, toKind, toKey string) (int, error) {
	query := url.Values{"kind": {kind}, "key": {key}, "to_kind": {toKind}, "to_key": {toKey}}
	result, err := send[discarded](ctx, c, http.MethodPost, "discard-messages", query, nil)
	return result.Count, err
}

type discarded struct {
	Count int `json:"discarded"`
}

func (c *call) discardMessages() (discarded, error) {
	kind, key, toKind, toKey := c.required("kind"), c.required("key"), c.required("to_kind"), c.required("to_key")
	if c.err != nil {
		return discarded{}, c.err
	}
	defer c.kindSummary.forget()
	count, err := entity.DiscardAll(c.ctx(), c.node, kind, key, toKind, toKey)
	return discarded{count}, err
}

func (c *call) discardMessage() error {
	kind, key, id := c.required("kind"), c.required("key"), c.required("id")
	if c.err != nil {
		return c.err
	}
	defer c.kindSummary.forget()
	return entity.Discard(c.ctx(), c.node, kind, key, id)
}

// firstMessages counts a shard's overdue messages, and returns the most urgent that wait for no other.
func (c *call) firstMessages(ctx context.Context, kind string, shard int) (count int, first []EntityMessage, _ error) {
	seen := map[[3]string]bool{}
	for m, err := range entity.OverdueMessages(ctx, c.node, kind, shard) {
		if err != nil || count == maxCountedMessages {
			return count, first, err
		}
		count++
		if pair := [3]string{m.From, m.ToKind, m.ToKey}; !seen[pair] {
			seen[pair], first = true, mostUrgent(append(first, messageOf(m)), listedAlarms)
		}
	}
	return count, first, nil
}

// entityView is an entity with its overdue messages.
type entityView struct {
	Entity
	EntityBacklog
}

func (c *call) entityView() (v entityView, err error) {
	v.Entity, err = c.entity()
	if err != nil {
		return v, err
	}
	var first, later []EntityMessage
	count, seen := 0, map[[2]string]bool{}
	for m, err := range entity.OverdueMessages(c.ctx(), c.node, v.Kind, v.Shard) {
		if err != nil {
			return v, err
		} else if Text(m.From) != v.Key {
			continue
		}
		count++
		if to := [2]string{m.ToKind, m.ToKey}; !seen[to] {
			seen[to], first = true, mostUrgent(append(first, messageOf(m)), listedMessages)
		} else if len(later) < listedMessages {
			later = append(later, messageOf(m))
		}
	}
	v.Messages = append([]EntityMessage{}, slices.Concat(first, later)[:min(count, listedMessages)]...)
	v.Omitted = count - len(v.Messages)
	slices.SortFunc(v.Messages, byAge)
	return v, nil
}

func (c *call) entityMessages() (EntityBacklog, error) {
	v, err := c.entityView()
	return v.EntityBacklog, err
}

// mostUrgent returns up to limit messages, oldest first. It prefers those that have failed.
func mostUrgent(all []EntityMessage, limit int) []EntityMessage {
	slices.SortFunc(all, func(a, b EntityMessage) int { return cmp.Or(min(b.Failures, 1)-min(a.Failures, 1), byAge(a, b)) })
	all = all[:min(len(all), limit)]
	slices.SortFunc(all, byAge)
	return all
}

func byAge(a, b EntityMessage) int { return cmp.Compare(a.ID, b.ID) }

func messageOf(m entity.Message) EntityMessage {
	return EntityMessage{
		ID: m.ID, From: Text(m.From), ToKind: m.ToKind, ToKey: Text(m.ToKey), Operation: m.Operation,
		Request: Text(m.Request), Sent: m.Sent.UTC(), Failures: m.Failures, Error: Text(m.Error),
	}
}
