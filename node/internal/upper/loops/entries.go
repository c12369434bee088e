package loops

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"iter"
	"net/url"
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/upper/loops/looppb"
)

const (
	// MaxKey is the longest key for which an entry has room.
	MaxKey = fsm.MaxValue - 1<<10
	// writeTimeout bounds a transaction, and so the pause of a run whose shard does not answer.
	writeTimeout = 2 * time.Second
)

func debtsPrefix(loop string) string { return keyspace.Debts + url.PathEscape(loop) + "/" }

func entriesPrefix(loop string) string { return debtsPrefix(loop) + "e/" }

// Inbox begins the names of the requests that no part has taken yet. They are in the shard of the control record.
func Inbox(loop string) string { return debtsPrefix(loop) + "i/" }

// A Division says how a loop's keys are divided among its parts. A doubling does not change the division, and so
// moves no entry.
type Division struct {
	Loop, Pool string
	Initial    int // the number of parts before any doubling
	Shards     int
}

// Name identifies the division among those of its loop. It has two elements of a path.
func (d Division) Name() string {
	return fmt.Sprintf("%s/%d-%d", url.PathEscape(d.Pool), d.Initial, d.Shards)
}

// home begins the names of the entries that belong in a shard.
func (d Division) home(shard int) string {
	return fmt.Sprintf("%s%s/%d/", entriesPrefix(d.Loop), d.Name(), shard)
}

// Prefix begins the names of the entries of a part, and of the other parts of its initial partition.
func (d Division) Prefix(shard, index int) string {
	return fmt.Sprintf("%s%d/", d.home(shard), index%d.Initial)
}

// InitialIndex returns the index of the key's part before any doubling.
func (d Division) InitialIndex(key string) int { return node.ShardOf(key, d.Initial) - 1 }

// EntryName ends the name of an entry. It has a hash, because a key may be far longer than a name. The entries of a key
// sort by their rounds.
func EntryName(key string, round int64, redo string) string {
	sum := sha256.Sum256([]byte(key))
	return fmt.Sprintf("%x/%016x%s", sum[:16], round, redo)
}

// A Call identifies one of the calls that a key is owed.
type Call struct {
	Round int64
	Redo  string // identifies a call of Redo
}

// Compare gives the order of a key's calls. Those of Redo come last, so that they hold up no round.
func (c Call) Compare(other Call) int {
	isRedo := func(c Call) int { return min(len(c.Redo), 1) }
	return cmp.Or(isRedo(c)-isRedo(other), cmp.Compare(c.Round, other.Round), cmp.Compare(c.Redo, other.Redo))
}

// firstCall returns the entry whose call comes first. first may be nil. Only that entry says whether a key is failing,
// because an entry that another debt has overtaken keeps its old failure.
func firstCall(first, e *looppb.Entry) *looppb.Entry {
	if first == nil || (Call{e.Round, e.Redo}).Compare(Call{first.Round, first.Redo}) < 0 {
		return e
	}
	return first
}

func isFailing(first *looppb.Entry, now time.Time) bool {
	return first.GetFailingAt() != 0 && first.FailingAt <= now.UnixNano()
}

// An Entry is a stored entry or request.
type Entry struct {
	*looppb.Entry
	Name string
	Mod  node.Revision
}

// DecodeEntry refuses a record that somebody else has written. The callers leave it out, so that it stops no other key.
func DecodeEntry(r node.Record) (e Entry, ok bool) {
	e = Entry{Entry: &looppb.Entry{}, Name: r.Key, Mod: r.Mod}
	return e, e.UnmarshalVT(r.Value) == nil && len(e.Key) > 0
}

// Entries yields the entries with a prefix.
func Entries(ctx context.Context, s *node.Shard, prefix string, o *node.ListOptions) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		listing, err := s.List(ctx, prefix, o)
		if err != nil {
			yield(Entry{}, err)
			return
		}
		for r, err := range listing.All() {
			e, ok := DecodeEntry(r)
			if (ok || err != nil) && !yield(e, err) {
				return
			}
		}
	}
}

// PutOp returns the operation that stores an entry or a position.
func PutOp(name string, message interface{ MarshalVT() ([]byte, error) }) node.Op {
	value, _ := message.MarshalVT() // A message of numbers and bytes cannot fail.
	return node.PutOp(name, value, nil)
}

// Write applies the operations in order, in as few transactions as fit. It returns how many it has surely applied.
func Write(ctx context.Context, n *node.Node, s *node.Shard, ops []node.Op) (done int, _ error) {
	for done < len(ops) {
		batch := ops[done:min(done+fsm.MaxTxnOps, len(ops))]
		size := 0
		for i, op := range batch {
			size += len(op.Key) + len(op.Value)
			if size > fsm.MaxTxnBytes { // No single operation is that large.
				batch = batch[:i]
				break
			}
		}
		ctx, cancel := context.WithTimeout(ctx, bridge.Allow(n, writeTimeout))
		_, err := s.Txn(ctx, node.Txn{Then: batch})
		cancel()
		if err != nil {
			return done, err
		}
		done += len(batch)
	}
	return done, nil
}

// Post puts requests into the inbox, and returns how many it has surely put there. Each request gets a name of its
// own, so deleting a request never removes a later request.
func Post(ctx context.Context, n *node.Node, loop string, requests []*looppb.Entry) (done int, _ error) {
	var ops []node.Op
	for _, e := range requests {
		ops = append(ops, PutOp(Inbox(loop)+rand.Text(), e))
	}
	return Write(ctx, n, ControlShard(n, loop), ops)
}

// postForEach posts a copy of a request for each different key.
func postForEach(ctx context.Context, n *node.Node, loop string, keys []string, e *looppb.Entry) error {
	var requests []*looppb.Entry
	for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
		requests = append(requests, &looppb.Entry{Key: []byte(key), Round: e.Round, Redo: e.Redo, Drop: e.Drop})
	}
	_, err := Post(ctx, n, loop, requests)
	return err
}

// IsDebt reports whether a request brings a round that a listing has given to the key, and is no operator's command.
func IsDebt(e *looppb.Entry) bool { return e.Redo == "" && !e.Drop }

// HasPostedDebt reports whether the inbox says that some key owes a round.
func HasPostedDebt(ctx context.Context, n *node.Node, loop string) (bool, error) {
	for e, err := range Entries(ctx, ControlShard(n, loop), Inbox(loop), nil) {
		if err != nil || IsDebt(e.Entry) {
			return err == nil, err
		}
	}
	return false, nil
}
