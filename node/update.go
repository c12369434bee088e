package node

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
)

// Update replaces the value of key with the result of fn. It passes fn the current value, or nil if
// the key has no record. The record's TTL and session are not kept.
//
// If the record changes concurrently, Update calls fn again with the new value, until ctx ends, so
// fn must have no side effects. A node's updates of a contended record take turns, and those that
// would miss their deadlines fail with [ErrOverloaded]. For counters, [Shard.Add] is much faster.
//
// If a node keeps losing to other nodes, their updates of the record wait for it, each time for at
// most 250 ms. A slower fn can therefore still lose until ctx ends.
//
// If fn returns an error, Update returns it wrapped and changes nothing. Other errors are those of
// [Shard.Put].
func (s *Shard) Update(ctx context.Context, key string, fn func(old []byte) ([]byte, error)) (Revision, error) {
	if fn == nil {
		return 0, fmt.Errorf("update %q: %w: fn is nil", key, ErrInvalid)
	}
	// Do not register as a call in progress, because Close must not wait for the user's function.
	ctx, end := s.n.rt.Bind(ctx)
	defer end()
	ctx, cancel := s.n.rt.WithDefaultTimeout(ctx)
	defer cancel()
	fresh := *s
	fresh.stale = 0
	update := s.n.updates.Begin(s.ID(), key)
	defer update.End()
	for {
		if err := update.AwaitTurn(ctx); err != nil {
			return 0, fmt.Errorf("update %q: %w", key, err)
		}
		old, err := fresh.get(ctx, key, s.n.rt.ID.Node)
		if err != nil && !base.IsShardReply(err, ErrNotFound) {
			return 0, err
		}
		if err == nil && old.Value == nil {
			old.Value = []byte{} // The record is empty, not absent.
		}
		value, err := update.Compute(fn, old.Value)
		if err != nil {
			return 0, fmt.Errorf("update %q: %w", key, err)
		}
		began := time.Now()
		rev, err := fresh.CompareAndSwap(ctx, key, old.Mod, value, nil)
		if err == nil {
			update.Wrote(uint64(old.Mod), uint64(rev), time.Since(began))
		}
		if !base.IsShardReply(err, ErrConflict) {
			return rev, err
		}
		if ctx.Err() != nil {
			return 0, base.ContextError(ctx, "update", false)
		}
	}
}

// Add adds delta to the counter at key and returns the new sum. The counter is stored as a decimal
// number, and a key without a record counts as 0. Unlike [Shard.Put] and [Shard.Update], Add keeps
// the record's session and TTL. The TTL starts again.
//
// One call adds at most once, however often a reply is lost. After [ErrUnknown] the call may have
// added, so calling again may add twice.
//
// Add returns [ErrInvalid] and changes nothing if the value is not a number or the sum overflows 64
// bits. Other errors are those of Put.
func (s *Shard) Add(ctx context.Context, key string, delta int64) (int64, error) {
	if err := checkKey("add", key); err != nil {
		return 0, err
	}
	if err := s.refuseInFlood(ctx, "add", key, ""); err != nil {
		return 0, err
	}
	res, err := s.write(ctx, "add", &fsmpb.Op{Kind: &fsmpb.Op_Add{Add: &fsmpb.Add{Key: []byte(key), Delta: delta}}})
	return res.GetNumber(), err
}

// DeletePrefix deletes the records whose keys begin with prefix. It returns their number and the
// revision of the last change, which is 0 if there was nothing to delete. It affects only records,
// never locks or sessions. It spares the library's own records, unless prefix begins with "oarlock/".
//
// Up to 1,024 records or 4 MiB of values are deleted in one atomic change. Larger deletions take
// several changes. An error after the first change wraps [ErrUnknown] and means that some records
// were deleted. Other errors are those of [Shard.Put].
//
// If prefix also covers the library's records, as "" and "o" do, DeletePrefix first lists the keys of
// each change, and deletes up to 128 records of any size in it. A record that is created meanwhile may remain.
func (s *Shard) DeletePrefix(ctx context.Context, prefix string) (deleted int64, r Revision, err error) {
	if len(prefix) > fsm.MaxKey {
		return 0, 0, fmt.Errorf("delete prefix: %w: the prefix has %d bytes, at most %d are allowed", ErrTooLarge, len(prefix), fsm.MaxKey)
	}
	// Even if the shard has no record of the library now, a schedule may create one before the deletion.
	spares := strings.HasPrefix(keyspace.Prefix, prefix) && !keyspace.Reserved(prefix)
	for from := ""; ; {
		var res *fsmpb.Result
		if spares {
			res, from, err = s.deleteUnreserved(ctx, prefix, from)
		} else {
			res, err = s.write(ctx, "delete prefix", &fsmpb.Op{Kind: &fsmpb.Op_DeletePrefix{DeletePrefix: &fsmpb.DeletePrefix{Prefix: []byte(prefix)}}})
		}
		switch {
		case err != nil && deleted > 0:
			return deleted, r, fmt.Errorf("delete prefix %q: %w: %d records were deleted: %w", prefix, ErrUnknown, deleted, err)
		case err != nil:
			return 0, 0, err
		}
		deleted += int64(res.GetDeleted())
		if res.GetDeleted() > 0 {
			r = Revision(res.GetRevision())
		}
		if !res.GetMore() {
			return deleted, r, nil
		}
	}
}

// deleteUnreserved is one step of DeletePrefix that spares the library's records, which the state machine's
// own operation cannot do without a new format. It begins at the key from, and returns the first key of the
// next step. It also sends an empty transaction, so that a view with a lost guard gets ErrFenced.
func (s *Shard) deleteUnreserved(ctx context.Context, prefix, from string) (_ *fsmpb.Result, next string, _ error) {
	ops, err := s.listDeletions(ctx, prefix, from, fsm.MaxTxnOps+1)
	if err != nil {
		return nil, "", fmt.Errorf("delete prefix: %w", err)
	}
	if len(ops) > fsm.MaxTxnOps {
		next = ops[fsm.MaxTxnOps].Key
		ops = ops[:fsm.MaxTxnOps]
	}
	txn, err := s.write(ctx, "delete prefix", &fsmpb.Op{Kind: &fsmpb.Op_Txn{Txn: &fsmpb.Txn{Then: txnOps(ops)}}})
	res := &fsmpb.Result{Revision: txn.GetRevision(), More: next != ""}
	for _, answer := range txn.GetAnswers() {
		if answer.GetDeleted() {
			res.Deleted++
		}
	}
	return res, next, err
}

// listDeletions returns the deletions of the next records, up to limit on each side of the library's records.
func (s *Shard) listDeletions(ctx context.Context, prefix, from string, limit int) (ops []Op, _ error) {
	fresh := *s
	fresh.stale = 0
	afterReserved := string(fsm.Successor([]byte(keyspace.Prefix)))
	for _, side := range []ListOptions{{From: from, To: keyspace.Prefix}, {From: max(from, afterReserved)}} {
		listing, err := fresh.List(ctx, prefix, &ListOptions{From: side.From, To: side.To, Limit: limit, KeysOnly: true})
		if err != nil {
			return nil, err
		}
		for record, err := range listing.All() {
			if err != nil {
				return nil, err
			}
			ops = append(ops, DeleteOp(record.Key))
		}
	}
	return ops, nil
}
