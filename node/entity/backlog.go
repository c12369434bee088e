package entity

import (
	"context"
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
	FromKind  string
	From      string // the sender's key
	ToKind    string
	ToKey     string
	Operation string
	Request   []byte    // as the receiver's codec encoded it
	Sent      time.Time // by the sender's clock
	// Failures counts the attempts that failed at the receiver or timed out there. Waiting for a holder
	// or a backup does not count. After a change of holders, the count may lack the latest failures.
	Failures int
	Error    string // of the last failure, or else the reason for a long wait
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
			listed := err == nil && (m.Failures > 0 || isOverdue(m))
			if listed && !yield(describe(m), nil) {
				return
			}
		}
	}
}

func describe(m *pb.Message) Message {
	return Message{
		ID: messageID(m.Origin), FromKind: m.Origin.Kind, From: string(m.Origin.Key), ToKind: m.Kind, ToKey: string(m.Key), Operation: m.Operation,
		Request: m.Body, Sent: timeOf(m.Origin.Sent), Failures: int(m.Failures), Error: string(m.Error),
	}
}
