package moves

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
)

const (
	// Prefix begins the keys of the history. It sorts after all other keys of the system shard, so that a
	// listing of the shard map can end before it.
	Prefix = "~moves/"
	// counterPrefix, followed by a journal's name, is the key of the bytes that were ever added to it.
	counterPrefix = "~moves~"

	// retention is for how long entries are kept. A shard measures no greater age.
	retention = base.MaxHistoryAge
	// minCharge is the least that a segment counts toward the limit, which thus bounds their number too.
	minCharge = 1 << 10
	// trimStep is by how many bytes a journal grows until a writer trims it.
	trimStep = 128 << 10
)

// A SystemShard gives access to the records of the system shard. Each call has a default timeout.
type SystemShard interface {
	// Commit applies a transaction without a session, and therefore perhaps more than once.
	Commit(ctx context.Context, txn *fsmpb.Txn) (*fsmpb.Result, error)
	// List returns the records under a prefix.
	List(ctx context.Context, prefix string, keysOnly bool) ([]*fsmpb.Record, error)
	// OlderThan returns the newest revision that is older than age by the shard's measured time. It
	// returns zero unless this node owns the shard.
	OlderThan(age time.Duration) fsm.Revision
}

// A journal is a sequence of segments with a share of the history's size. Restarts have their own journal,
// so that failing tasks cannot displace the changes of holders.
type journal struct {
	name       string
	limit      int // in bytes
	maxPause   time.Duration
	onlyLatest bool // a subject's entry replaces an earlier entry that is not stored yet
}

func changeJournal() journal { return journal{name: "changes", limit: 3 << 20, maxPause: minPause} }

func restartJournal() journal {
	return journal{name: "restarts", limit: 1 << 20, maxPause: 15 * time.Minute, onlyLatest: true}
}

// A store keeps the segments. The writers enforce the size.
type store struct{ system SystemShard }

// append stores a segment under a unique ID. It can be repeated after an error.
func (s store) append(ctx context.Context, j journal, id string, segment []byte) error {
	// The key has the size, so that trimming need not read the values.
	const keyOverhead = 64
	charge := int64(max(keyOverhead+len(segment), minCharge))
	key := fmt.Appendf(nil, "%s%s/%s/%d", Prefix, j.name, id, charge)
	result, err := s.system.Commit(ctx, &fsmpb.Txn{
		If: []*fsmpb.Condition{{Key: key, Target: fsmpb.Condition_EXISTS, Number: 0}},
		Then: []*fsmpb.TxnOp{
			{Kind: &fsmpb.TxnOp_Add{Add: &fsmpb.Add{Key: []byte(counterPrefix + j.name), Delta: charge}}},
			{Kind: &fsmpb.TxnOp_Put{Put: &fsmpb.Put{Key: key, Value: segment}}},
		},
	})
	if err != nil {
		return err
	}
	// A repeated transaction has no answers, and the first attempt may have completed a step.
	if answers := result.GetAnswers(); len(answers) > 0 && answers[0].GetNumber()%trimStep >= charge {
		return nil
	}
	return s.trim(ctx, j)
}

// trim deletes the oldest segments until the journal has room for another step.
func (s store) trim(ctx context.Context, j journal) error {
	records, err := s.system.List(ctx, Prefix+j.name+"/", true)
	if err != nil {
		return err
	}
	slices.SortFunc(records, func(a, b *fsmpb.Record) int { return cmp.Compare(b.GetMod(), a.GetMod()) })
	room := j.limit - trimStep
	for i, r := range records {
		charge, _ := strconv.Atoi(path.Base(string(r.GetKey()))) // Any other key gets the least charge.
		room -= max(charge, minCharge)
		if room < 0 {
			return s.delete(ctx, records[i:])
		}
	}
	return nil
}

// expire deletes the segments that have outlived the retention. No wall clock takes part, because one wrong
// date would erase the history.
func (s store) expire(ctx context.Context) error {
	old := s.system.OlderThan(retention)
	if old == 0 {
		return nil
	}
	records, err := s.system.List(ctx, Prefix, true)
	if err != nil {
		return err
	}
	return s.delete(ctx, slices.DeleteFunc(records, func(r *fsmpb.Record) bool { return r.GetMod() > uint64(old) }))
}

func (s store) delete(ctx context.Context, records []*fsmpb.Record) error {
	for batch := range slices.Chunk(records, fsm.MaxTxnOps) {
		txn := &fsmpb.Txn{}
		for _, r := range batch {
			txn.Then = append(txn.Then, &fsmpb.TxnOp{Kind: &fsmpb.TxnOp_Delete{Delete: &fsmpb.Delete{Key: r.GetKey()}}})
		}
		if _, err := s.system.Commit(ctx, txn); err != nil {
			return err
		}
	}
	return nil
}

// read returns the stored entries of some subjects, in no order.
func (s store) read(ctx context.Context, subjects []Subject) (entries []Entry, _ error) {
	records, err := s.system.List(ctx, Prefix, false)
	for _, r := range records {
		entries = append(entries, decodeSegment(r.GetValue(), subjects)...)
	}
	return entries, err
}
