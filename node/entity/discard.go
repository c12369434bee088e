package entity

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
)

// Discard deletes a message that an entity has sent, so that its later messages to the same receiver
// proceed. The sender's changes stay. An attempt that has begun may still take effect, or may have done
// so unnoticed, so check the receiver before you make up for the message.
//
// Discard returns node.ErrNotFound if there is no such message. Its other errors are those of
// node.Shard.Delete, and it can be repeated after any of them.
func Discard(ctx context.Context, n *node.Node, kind, from, id string) error {
	if err := discard(ctx, n, address{kind, from}, id); err != nil {
		return fmt.Errorf("discard message %.64q of %.128s %.128q: %w", id, kind, from, err)
	}
	n.Logger().Warn("discarded an entity's message", "kind", kind, "key", from, "id", id)
	return nil
}

// DiscardAll is [Discard] for all messages that wait from one sender to one receiver, overdue or not. It
// returns how many it has deleted, also with an error. Messages that are sent meanwhile may stay.
//
// The oldest message is deleted last, so a failing message holds the others back until the end.
func DiscardAll(ctx context.Context, n *node.Node, kind, from, toKind, toKey string) (int, error) {
	count, err := discardAll(ctx, n, address{kind, from}, address{toKind, toKey})
	if count > 0 {
		n.Logger().Warn("discarded an entity's messages", "kind", kind, "key", from, "to_kind", toKind, "to_key", toKey, "count", count)
	}
	if err != nil {
		return count, fmt.Errorf("discard the messages from %.128s %.128q to %.128s %.128q: %w", kind, from, toKind, toKey, err)
	}
	return count, nil
}

func discard(ctx context.Context, n *node.Node, from address, id string) error {
	if raw, err := hex.DecodeString(id); err != nil || len(raw) != 16 {
		return fmt.Errorf("%w: the ID of a message has 32 hexadecimal digits", node.ErrInvalid)
	}
	o, err := locateOutbox(ctx, n, from)
	if err == nil {
		_, err = o.delete(ctx, []string{o.prefix + id + "/" + from.key})
	}
	return err
}

func discardAll(ctx context.Context, n *node.Node, from, to address) (int, error) {
	if err := cmp.Or(checkName(to.kind), checkKey("receiver's key", to.key)); err != nil {
		return 0, err
	}
	o, err := locateOutbox(ctx, n, from)
	if err != nil {
		return 0, err
	}
	var names []string
	for r, err := range records(ctx, o.shard, o.prefix, endOf(o.prefix), indexPage) {
		if err != nil {
			return 0, err
		}
		if m, err := decodeMessage(r); err == nil && pairOf(m) == (pairKey{from.key, to}) {
			names = append(names, r.Key)
		}
	}
	slices.Reverse(names)
	return o.delete(ctx, names)
}

// A storedOutbox says where the messages of a sender are.
type storedOutbox struct {
	n      *node.Node
	sender address
	holder string
	shard  *node.Shard
	prefix string // which other senders share
}

func locateOutbox(ctx context.Context, n *node.Node, sender address) (storedOutbox, error) {
	info, err := locate(ctx, n, sender.kind, sender.key)
	if err != nil {
		return storedOutbox{}, err
	}
	p, err := readPlacement(ctx, n, sender.kind)
	prefix := keyspace.SpaceOf(sender.kind).Outbox(info.Partition % max(1, p.Buckets))
	return storedOutbox{n: n, sender: sender, holder: info.Holder, shard: n.ShardAt(info.Shard), prefix: prefix}, err
}

// delete deletes records in the given order, and returns how many of them existed.
func (o storedOutbox) delete(ctx context.Context, names []string) (count int, _ error) {
	for part := range slices.Chunk(names, fsm.MaxTxnOps) {
		result, err := o.shard.Txn(ctx, deletion(part...))
		if err != nil {
			return count, err
		}
		for _, r := range result.Results {
			if r.Found {
				count++
			}
		}
	}
	if count == 0 {
		return 0, fmt.Errorf("%w: the message has been delivered or discarded, or was never sent", node.ErrNotFound)
	}
	ctx, cancel := context.WithTimeout(ctx, min(timeLeft(ctx), o.n.RequestTimeout())/4)
	defer cancel()
	// Notify the holder. If that fails, the holder notices the deletion at its next attempt.
	_, _ = o.n.Ask(ctx, o.holder, topic(o.sender.kind), []byte(o.sender.key))
	return count, nil
}
