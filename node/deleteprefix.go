package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// deletionPage is how many keys DeletePrefix lists at a time. The state machine deletes as many in one change.
const deletionPage = 1024

// DeletePrefix deletes the records whose keys begin with prefix. It returns their number and the
// revision of the last change, which is 0 if there was nothing to delete. It affects only records,
// never locks or sessions. It spares the library's own records, unless prefix begins with "oarlock/".
//
// Up to 1,024 records or 4 MiB of values are deleted in one atomic change. Larger deletions take
// several changes. An error after the first change wraps [ErrUnknown] and means that some records
// were deleted. Other errors are those of [Shard.Put].
//
// If prefix also covers the library's records, as "" and "o" do, DeletePrefix first lists the keys, and
// only a deletion of up to 128 records of any size is atomic. A record that is created meanwhile may remain.
func (s *Shard) DeletePrefix(ctx context.Context, prefix string) (deleted int64, r Revision, err error) {
	if err := checkPrefix("delete prefix", prefix); err != nil {
		return 0, 0, err
	}
	var d deletion
	// Even if the shard has no record of the library now, a schedule may create one before the deletion.
	if coversLibrary(prefix) {
		d = s.deleteUnreserved(ctx, prefix)
	} else {
		d = s.deleteAll(ctx, prefix)
	}
	if d.err != nil && d.records > 0 {
		d.err = fmt.Errorf("delete prefix %q: %w: %d records were deleted: %w", prefix, ErrUnknown, d.records, d.err)
	}
	return d.records, d.revision, d.err
}

// deleteAll deletes all records under prefix with the state machine's own operation.
func (s *Shard) deleteAll(ctx context.Context, prefix string) (d deletion) {
	for more := true; more && d.err == nil; {
		res, err := s.write(ctx, "delete prefix", &fsmpb.Op{Kind: &fsmpb.Op_DeletePrefix{DeletePrefix: &fsmpb.DeletePrefix{Prefix: []byte(prefix)}}})
		d.add(deletion{records: int64(res.GetDeleted()), revision: Revision(res.GetRevision()), err: err})
		more = res.GetMore()
	}
	return d
}

// deleteUnreserved deletes the program's records under a prefix that also covers the library's records. The
// state machine's own operation cannot spare those without a new format.
//
// Each step deletes a page of keys, and the whole branch in which the page ends. The next step begins after
// that branch, so a writer with rising keys cannot keep the deletion going.
func (s *Shard) deleteUnreserved(ctx context.Context, prefix string) (d deletion) {
	for from := ""; ; {
		keys, err := s.listUnreserved(ctx, prefix, from)
		if err != nil {
			d.err = fmt.Errorf("delete prefix: %w", err)
			return d
		}
		if len(keys) < deletionPage {
			// An empty first step still writes, so that a view with a lost guard gets ErrFenced.
			if len(keys) > 0 || from == "" {
				d.add(s.deleteKeys(ctx, keys))
			}
			return d
		}
		var step deletion
		step, from = s.deletePage(ctx, keys)
		d.add(step)
		if d.err != nil || from == "" {
			return d
		}
	}
}

// listUnreserved returns the next page of keys that are not the library's.
func (s *Shard) listUnreserved(ctx context.Context, prefix, from string) (keys []string, _ error) {
	fresh := *s
	fresh.stale = 0
	afterReserved := string(fsm.Successor([]byte(keyspace.Prefix)))
	for _, side := range []ListOptions{{From: from, To: keyspace.Prefix}, {From: max(from, afterReserved)}} {
		listing, err := fresh.List(ctx, prefix, &ListOptions{From: side.From, To: side.To, Limit: deletionPage - len(keys), KeysOnly: true})
		if err != nil {
			return nil, err
		}
		for record, err := range listing.All() {
			if err != nil {
				return nil, err
			}
			keys = append(keys, record.Key)
		}
		if len(keys) == deletionPage {
			break
		}
	}
	return keys, nil
}

// deletePage deletes a full page of keys and the branch of its last key. It returns the first key after
// those, or "" if there is none.
func (s *Shard) deletePage(ctx context.Context, keys []string) (d deletion, next string) {
	last := keys[len(keys)-1]
	if coversLibrary(last) { // A key such as "o" has no branch.
		return s.deleteKeys(ctx, keys), last + "\x00"
	}
	branch := branchOf(last)
	if before := slices.IndexFunc(keys, func(key string) bool { return strings.HasPrefix(key, branch) }); before > 0 {
		d = s.deleteKeys(ctx, keys[:before])
	}
	if d.err == nil {
		d.add(s.deleteAll(ctx, branch))
	}
	return d, string(fsm.Successor([]byte(branch)))
}

// deleteKeys deletes records in concurrent transactions. It sends at least one transaction.
func (s *Shard) deleteKeys(ctx context.Context, keys []string) (d deletion) {
	batches := slices.Collect(slices.Chunk(keys, fsm.MaxTxnOps))
	if len(batches) == 0 {
		batches = [][]string{nil}
	}
	for _, part := range syncx.Map(batches, func(batch []string) deletion { return s.deleteBatch(ctx, batch) }) {
		d.add(part)
	}
	return d
}

func (s *Shard) deleteBatch(ctx context.Context, keys []string) deletion {
	var ops []Op
	for _, key := range keys {
		ops = append(ops, DeleteOp(key))
	}
	res, err := s.write(ctx, "delete prefix", &fsmpb.Op{Kind: &fsmpb.Op_Txn{Txn: &fsmpb.Txn{Then: txnOps(ops)}}})
	d := deletion{revision: Revision(res.GetRevision()), err: err}
	for _, answer := range res.GetAnswers() {
		if answer.GetDeleted() {
			d.records++
		}
	}
	return d
}

// A deletion is the result of some changes of DeletePrefix.
type deletion struct {
	records  int64
	revision Revision // of the last change that deleted a record
	err      error
}

func (d *deletion) add(part deletion) {
	d.records += part.records
	if part.records > 0 {
		d.revision = max(d.revision, part.revision)
	}
	// ErrUnknown must not hide behind an error that means that nothing was done.
	if d.err == nil || errors.Is(part.err, ErrUnknown) {
		d.err = part.err
	}
}

// coversLibrary reports whether a prefix of the program also matches the library's keys.
func coversLibrary(prefix string) bool {
	return strings.HasPrefix(keyspace.Prefix, prefix) && !keyspace.Reserved(prefix)
}

// branchOf returns the shortest prefix of a key that matches none of the library's keys.
func branchOf(key string) string {
	length := 1
	for coversLibrary(key[:length]) {
		length++
	}
	return key[:length]
}
