package entity

import (
	"context"
	"encoding/hex"
	"fmt"
	"iter"
	"time"

	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
)

// A Message describes a message that waits in its sender's shard.
type Message struct {
	ID        string // for [Discard]
	From      string // the sender's key
	ToKind    string
	ToKey     string
	Operation string
	Request   []byte    // as the receiver's codec encoded it
	Sent      time.Time // by the sender's clock
	Failures  int
	Error     string // of the last failure
}

// OverdueMessages yields the messages that a kind has sent from one shard, and that have failed or are
// more than 10 s old. The messages from one sender to one receiver come in their order.
//
// It reads the shard, so it works while no node serves the kind. An error ends the sequence. The
// errors are those of node.Shard.List.
func OverdueMessages(ctx context.Context, n *node.Node, kind string, shard int) iter.Seq2[Message, error] {
	return func(yield func(Message, error) bool) {
		fail := func(err error) { yield(Message{}, fmt.Errorf("list overdue messages of %.128q: %w", kind, err)) }
		if err := checkKind(n, kind); err != nil {
			fail(err)
			return
		}
		prefix := keyspace.SpaceOf(kind).Outboxes()
		for r, err := range records(ctx, n.ShardAt(shard), prefix, endOf(prefix), indexPage) {
			if err != nil {
				fail(err)
				return
			}
			m, err := decodeMessage(r) // The holder logs a damaged record.
			if err == nil && (m.Failures > 0 || isOverdue(m)) && !yield(describe(m), nil) {
				return
			}
		}
	}
}

func describe(m *pb.Message) Message {
	return Message{
		ID: messageID(m.Origin), From: string(m.Origin.Key), ToKind: m.Kind, ToKey: string(m.Key), Operation: m.Operation,
		Request: m.Body, Sent: timeOf(m.Origin.Sent), Failures: int(m.Failures), Error: string(m.Error),
	}
}

// Discard deletes a message that an entity has sent, so that its later messages to the same receiver
// proceed. The sender's changes stay. An attempt that has begun may still take effect, or may have done
// so unnoticed, so check the receiver before you make up for the message.
//
// Discard returns node.ErrNotFound if there is no such message. Its other errors are those of
// node.Shard.Delete, and it can be repeated after any of them.
func Discard(ctx context.Context, n *node.Node, kind, from, id string) error {
	if err := discard(ctx, n, kind, from, id); err != nil {
		return fmt.Errorf("discard message %.64q of %.128s %.128q: %w", id, kind, from, err)
	}
	return nil
}

func discard(ctx context.Context, n *node.Node, kind, from, id string) error {
	if raw, err := hex.DecodeString(id); err != nil || len(raw) != 16 {
		return fmt.Errorf("%w: the ID of a message has 32 hexadecimal digits", node.ErrInvalid)
	}
	sender, err := locate(ctx, n, kind, from)
	if err != nil {
		return err
	}
	p, err := readPlacement(ctx, n, kind)
	if err != nil {
		return err
	}
	name := keyspace.SpaceOf(kind).Outbox(sender.Partition%max(1, p.Buckets)) + id + "/" + from
	result, err := n.ShardAt(sender.Shard).Txn(ctx, node.Txn{Then: []node.Op{node.DeleteOp(name)}})
	if err != nil {
		return err
	} else if !result.Results[0].Found {
		return fmt.Errorf("%w: the message has been delivered or discarded, or was never sent", node.ErrNotFound)
	}
	n.Logger().Warn("discarded an entity's message", "kind", kind, "key", from, "id", id)
	ctx, cancel := context.WithTimeout(ctx, min(timeLeft(ctx), n.RequestTimeout())/4)
	defer cancel()
	_, _ = n.Ask(ctx, sender.Holder, topic(kind), []byte(from)) // Otherwise the holder's next attempt finds out.
	return nil
}
