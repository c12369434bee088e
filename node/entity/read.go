package entity

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	delivery "github.com/oarlock/oarlock/node/internal/client/call"
)

// Read returns the committed state of an entity, or the zero state if the entity does not exist. It is
// linearizable. It reads the shard, so it neither waits for the key's turn nor needs a holder. In a
// handler, it does not see that handler's changes.
//
// Read returns node.ErrBadValue if this node cannot decode the state. Its other errors are those of
// node.Shard.Get.
func (k *Kind[S]) Read(ctx context.Context, key string) (S, error) {
	var state, zero S
	if err := k.read(ctx, key, &state); err != nil {
		return zero, fmt.Errorf("read %s %.128q: %w", k.kind.name, key, err)
	}
	return state, nil
}

func (k *Kind[S]) read(ctx context.Context, key string, state *S) error {
	if err := checkKey("key", key); err != nil {
		return err
	}
	shard, r := k.kind.target.Shard(key), &pb.Record{}
	if _, err := readStored(ctx, shard, k.kind.keys.State(key), r); err != nil {
		return err
	}
	err := k.decodeState(r.State, state)
	if err == nil {
		err = k.checkRenamed(r.State, state)
	}
	if err != nil {
		// The error is transient, because a newer version of the service may be able to decode the state.
		return delivery.Transient(fmt.Errorf("%w: cannot decode the state: %v", node.ErrBadValue, err))
	}
	return nil
}

// Keys yields the keys of the existing entities that begin with prefix, in ascending order. It keeps
// one page for each shard in memory, and the loop may take any time. An entity that is created or
// deleted meanwhile may or may not be listed. Every other entity is listed once.
//
// An error ends the sequence, which is then incomplete. The errors are those of node.Shard.List.
func (k *Kind[S]) Keys(ctx context.Context, prefix string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		if err := k.kind.listKeys(ctx, prefix, yield); err != nil {
			yield("", fmt.Errorf("list the keys of %s: %w", k.kind.name, err))
		}
	}
}

// A keyCursor is the position of a listing in one shard.
type keyCursor struct {
	key  string // empty before the first record
	next func() (node.Record, error, bool)
}

func (k *kind) listKeys(ctx context.Context, prefix string, yield func(string, error) bool) error {
	if err := checkSize("prefix", len(prefix), MaxKey); err != nil {
		return err
	}
	var cursors []keyCursor // in descending order
	from := k.keys.State(prefix)
	for shard := range k.n.Shards() {
		next, stop := iter.Pull2(pages(ctx, shard, node.ListOptions{From: from, To: endOf(from), Limit: indexPage, KeysOnly: true}))
		defer stop()
		cursors = append(cursors, keyCursor{next: next})
	}
	for len(cursors) > 0 {
		c := cursors[len(cursors)-1]
		cursors = cursors[:len(cursors)-1]
		if c.key != "" && !yield(c.key, nil) {
			return nil
		}
		r, err, ok := c.next()
		for r.TTL != 0 { // The entity was deleted.
			r, err, ok = c.next()
		}
		if err != nil {
			return err
		} else if ok {
			c.key = r.Key[len(from)-len(prefix):]
			i, _ := slices.BinarySearchFunc(cursors, c, func(a, b keyCursor) int { return cmp.Compare(b.key, a.key) })
			cursors = slices.Insert(cursors, i, c)
		}
	}
	return nil
}
