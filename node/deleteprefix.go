package node

import (
	"context"
	"fmt"
	"strings"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
)

// DeletePrefix deletes the records whose keys begin with prefix. It returns their number and the
// revision of the last change, which is 0 if there was nothing to delete. It affects only records,
// never locks or sessions. It spares the library's own records, unless prefix begins with "oarlock/".
//
// Up to 1,024 records or 4 MiB of values are deleted in one atomic change. Larger deletions take
// several changes. An error after the first change wraps [ErrUnknown] and means that some records
// were deleted. Other errors are those of [Shard.Put].
//
// If prefix also covers the library's records, as "" and "o" do, DeletePrefix first lists the keys of
// each change, and deletes up to 128 records in it. A record that is created meanwhile may remain.
func (s *Shard) DeletePrefix(ctx context.Context, prefix string) (deleted int64, r Revision, err error) {
	if len(prefix) > fsm.MaxKey {
		return 0, 0, fmt.Errorf("delete prefix: %w: the prefix has %d bytes, at most %d are allowed", ErrTooLarge, len(prefix), fsm.MaxKey)
	}
	step := func(ctx context.Context) (*fsmpb.Result, error) {
		return s.write(ctx, "delete prefix", &fsmpb.Op{Kind: &fsmpb.Op_DeletePrefix{DeletePrefix: &fsmpb.DeletePrefix{Prefix: []byte(prefix)}}})
	}
	// Even if the shard has no record of the library now, a schedule may create one before the deletion.
	if strings.HasPrefix(keyspace.Prefix, prefix) && !keyspace.Reserved(prefix) {
		step = (&sparingDeletion{shard: s, prefix: prefix}).step
	}
	for {
		res, err := step(ctx)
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

// A sparingDeletion deletes the records under a prefix, except those of the library. The state machine's
// own operation cannot make that exception without a new format.
type sparingDeletion struct {
	shard  *Shard
	prefix string
	from   string // the first key of the next step
}

// step deletes the next records in one transaction, and answers as the state machine's operation does. It
// also sends an empty transaction, so that a view with a lost guard gets ErrFenced.
func (d *sparingDeletion) step(ctx context.Context) (*fsmpb.Result, error) {
	ops, err := d.list(ctx, fsm.MaxTxnOps+1)
	if err != nil {
		return nil, fmt.Errorf("delete prefix: %w", err)
	}
	more := len(ops) > fsm.MaxTxnOps
	if more {
		d.from = ops[fsm.MaxTxnOps].Key
		ops = ops[:fsm.MaxTxnOps]
	}
	txn, err := d.shard.write(ctx, "delete prefix", &fsmpb.Op{Kind: &fsmpb.Op_Txn{Txn: &fsmpb.Txn{Then: txnOps(ops)}}})
	res := &fsmpb.Result{Revision: txn.GetRevision(), More: more}
	for _, answer := range txn.GetAnswers() {
		if answer.GetDeleted() {
			res.Deleted++
		}
	}
	return res, err
}

// list returns the deletions of the next records, up to limit on each side of the library's records.
func (d *sparingDeletion) list(ctx context.Context, limit int) (ops []Op, _ error) {
	fresh := *d.shard
	fresh.stale = 0
	afterReserved := string(fsm.Successor([]byte(keyspace.Prefix)))
	for _, side := range []ListOptions{{From: d.from, To: keyspace.Prefix}, {From: max(d.from, afterReserved)}} {
		listing, err := fresh.List(ctx, d.prefix, &ListOptions{From: side.From, To: side.To, Limit: limit, KeysOnly: true})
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
