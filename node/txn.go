package node

import (
	"bytes"
	"context"
	"fmt"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base/callctx"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Txn is a transaction for [Shard.Txn]. If all conditions in If hold, the operations in Then are
// applied; otherwise those in Else are. A branch is applied completely or not at all.
//
// A branch may change each key only once, and its reads see the state before the transaction. The
// conditions and the longer branch may have at most 128 elements together. All keys and values may
// total at most 1 MiB.
type Txn struct {
	If         []Cond
	Then, Else []Op
}

// A CondTarget selects the property of a record that a [Cond] tests.
type CondTarget uint8

// Targets of a condition.
const (
	// CondExists tests whether the record exists (Number 1) or not (Number 0). It works only with
	// Equal.
	CondExists CondTarget = iota
	// CondValue compares the record's value as bytes. If there is no record, only NotEqual holds.
	CondValue
	CondVersion // CondVersion compares the record's version, which is 0 if there is no record.
	// CondMod compares the revision of the record's last change, which is 0 if there is no record.
	CondMod
	// CondCreate compares the revision that created the record, which is 0 if there is no record.
	CondCreate
)

// A Compare is the comparison operator of a [Cond].
type Compare uint8

// Comparison operators. The record's property is the left operand, and the condition's Value or
// Number is the right one.
const (
	Equal Compare = iota
	NotEqual
	Less
	Greater
)

// A Cond is one condition of a [Txn]. [KeyExists], [KeyAbsent], [ValueIs] and [ModIs] build the
// common conditions.
type Cond struct {
	Key     string
	Target  CondTarget
	Compare Compare
	Value   []byte // operand for CondValue
	Number  int64  // operand for all other targets
}

// KeyExists returns a condition that holds if key has a record.
func KeyExists(key string) Cond { return Cond{Key: key, Number: 1} }

// KeyAbsent returns a condition that holds if key has no record.
func KeyAbsent(key string) Cond { return Cond{Key: key} }

// ValueIs returns a condition that holds if key has a record with the given value.
func ValueIs(key string, value []byte) Cond { return Cond{Key: key, Target: CondValue, Value: value} }

// ModIs returns a condition that holds if the record was last changed at revision r. If r is 0, the
// condition holds if there is no record.
func ModIs(key string, r Revision) Cond { return Cond{Key: key, Target: CondMod, Number: int64(r)} }

// An OpKind selects what an [Op] does.
type OpKind uint8

// Kinds of operations in a transaction.
const (
	OpPut OpKind = iota
	OpDelete
	OpGet
	OpAdd
)

// An Op is one operation of a [Txn]. Build it with [PutOp], [DeleteOp], [GetOp] or [AddOp].
type Op struct {
	Kind    OpKind
	Key     string
	Value   []byte     // for OpPut
	Options PutOptions // for OpPut
	Delta   int64      // for OpAdd
}

// PutOp returns an operation that writes a record. The options may be nil.
func PutOp(key string, value []byte, o *PutOptions) Op {
	op := Op{Kind: OpPut, Key: key, Value: value}
	if o != nil {
		op.Options = *o
	}
	return op
}

// DeleteOp returns an operation that deletes a record if it exists.
func DeleteOp(key string) Op { return Op{Kind: OpDelete, Key: key} }

// GetOp returns an operation that reads a record as it was before the transaction.
func GetOp(key string) Op { return Op{Kind: OpGet, Key: key} }

// AddOp returns an operation that adds delta to a counter. See [Shard.Add].
func AddOp(key string, delta int64) Op { return Op{Kind: OpAdd, Key: key, Delta: delta} }

// TxnResult is the result of a transaction.
type TxnResult struct {
	// Succeeded reports whether the conditions held. If so, Then was applied; otherwise Else was.
	Succeeded bool
	// Revision is the revision that all changes of the transaction share. If nothing changed, it is
	// the shard's revision when the transaction was applied.
	Revision Revision
	Results  []OpResult // Results has one element for each operation of the branch that was applied.
}

// OpResult is the result of one operation of a transaction.
type OpResult struct {
	Found  bool   // for OpGet and OpDelete, whether the record existed
	Record Record // for OpGet, the record
	Number int64  // for OpAdd, the new sum
}

// Txn applies a transaction atomically and at most once. Conditions that do not hold are not an
// error; see [TxnResult.Succeeded].
//
// Errors are those of [Shard.Put]. In addition, Txn returns [ErrInvalid] and changes nothing if an
// [AddOp] finds a value that is not a number.
func (s *Shard) Txn(ctx context.Context, t Txn) (TxnResult, error) {
	if err := t.validate(); err != nil {
		return TxnResult{}, err
	}
	var firstKey string
	if len(t.If) > 0 {
		firstKey = t.If[0].Key
	}
	if err := s.refuseInFlood(ctx, "transaction", firstKey, ""); err != nil {
		return TxnResult{}, err
	}
	msg := &fsmpb.Txn{Then: txnOps(t.Then), Else: txnOps(t.Else)}
	for _, c := range t.If {
		msg.If = append(msg.If, &fsmpb.Condition{
			Key: []byte(c.Key), Target: fsmpb.Condition_Target(c.Target), Compare: fsmpb.Condition_Compare(c.Compare),
			Value: c.Value, Number: c.Number,
		})
	}
	res, err := s.write(ctx, "transaction", &fsmpb.Op{Kind: &fsmpb.Op_Txn{Txn: msg}})
	if err != nil {
		return TxnResult{}, err
	}
	branch := t.Then
	if !res.GetSucceeded() {
		branch = t.Else
	}
	out := TxnResult{Succeeded: res.GetSucceeded(), Revision: Revision(res.GetRevision()), Results: make([]OpResult, len(branch))}
	if len(res.GetAnswers()) != len(branch) {
		return TxnResult{}, fmt.Errorf("transaction: %w: it was applied, but returned %d results for %d operations", ErrUnknown, len(res.GetAnswers()), len(branch))
	}
	for i, a := range res.GetAnswers() {
		out.Results[i] = OpResult{Found: a.GetFound() || a.GetDeleted(), Number: a.GetNumber()}
		if a.GetRecord() != nil {
			out.Results[i].Record = recordOf(a.GetRecord())
			// The state machine retains the original slice.
			out.Results[i].Record.Value = bytes.Clone(a.GetRecord().GetValue())
		}
	}
	if res.GetTrimmed() {
		return s.refetchReads(ctx, branch, out)
	}
	return out, nil
}

// refetchReads fetches the records that a retried transaction has read. The stored result of a
// large transaction omits their values.
func (s *Shard) refetchReads(ctx context.Context, branch []Op, r TxnResult) (TxnResult, error) {
	before := r.Revision
	for i, op := range branch {
		deleted := op.Kind == OpDelete && r.Results[i].Found
		if op.Kind == OpPut || op.Kind == OpAdd || deleted {
			before = r.Revision - 1
			break
		}
	}
	for i, op := range branch {
		if op.Kind != OpGet || !r.Results[i].Found {
			continue
		}
		rec, err := s.getAt(ctx, op.Key, before)
		if err != nil {
			return TxnResult{}, fmt.Errorf("transaction: %w: it was applied, but the records that it read are unavailable: %w", ErrUnknown, err)
		}
		r.Results[i].Record = rec
	}
	return r, nil
}

func txnOps(ops []Op) []*fsmpb.TxnOp {
	out := make([]*fsmpb.TxnOp, len(ops))
	for i, op := range ops {
		key := []byte(op.Key)
		switch op.Kind {
		case OpPut:
			out[i] = &fsmpb.TxnOp{Kind: &fsmpb.TxnOp_Put{Put: putMessage(op.Key, op.Value, &op.Options)}}
		case OpDelete:
			out[i] = &fsmpb.TxnOp{Kind: &fsmpb.TxnOp_Delete{Delete: &fsmpb.Delete{Key: key}}}
		case OpGet:
			out[i] = &fsmpb.TxnOp{Kind: &fsmpb.TxnOp_Read{Read: &fsmpb.Read{Key: key}}}
		case OpAdd:
			out[i] = &fsmpb.TxnOp{Kind: &fsmpb.TxnOp_Add{Add: &fsmpb.Add{Key: key, Delta: op.Delta}}}
		}
	}
	return out
}

// validate rejects a transaction that the state machine would reject.
func (t Txn) validate() error {
	const what = "transaction"
	if n := len(t.If) + max(len(t.Then), len(t.Else)); n > fsm.MaxTxnOps {
		return fmt.Errorf("%s: %w: %d conditions and operations, at most %d are allowed", what, ErrTooLarge, n, fsm.MaxTxnOps)
	}
	size := 0
	for _, c := range t.If {
		if err := checkRecord(what, c.Key, c.Value); err != nil {
			return err
		}
		unknown := c.Target > CondCreate || c.Compare > Greater
		notBoolean := c.Compare != Equal || c.Number < 0 || c.Number > 1
		if unknown || c.Target == CondExists && notBoolean {
			return fmt.Errorf("%s: %w: condition on %q", what, ErrInvalid, c.Key)
		}
		size += len(c.Key) + len(c.Value)
	}
	for _, branch := range [][]Op{t.Then, t.Else} {
		n, err := checkBranch(what, branch)
		if err != nil {
			return err
		}
		size += n
	}
	if size > fsm.MaxTxnBytes {
		return fmt.Errorf("%s: %w: %d bytes of keys and values, at most %d are allowed", what, ErrTooLarge, size, fsm.MaxTxnBytes)
	}
	return nil
}

func checkBranch(what string, branch []Op) (size int, err error) {
	changed := map[string]bool{}
	for _, op := range branch {
		if err := checkRecord(what, op.Key, op.Value); err != nil {
			return 0, err
		}
		if err := op.Options.validate(what); err != nil {
			return 0, err
		}
		switch {
		case op.Kind > OpAdd:
			return 0, fmt.Errorf("%s: %w: an operation of kind %d", what, ErrInvalid, op.Kind)
		case op.Kind != OpGet && changed[op.Key]:
			return 0, fmt.Errorf("%s: %w: %q is changed twice", what, ErrInvalid, op.Key)
		}
		changed[op.Key] = changed[op.Key] || op.Kind != OpGet
		size += len(op.Key) + len(op.Value)
	}
	return size, nil
}

// getAt reads a record as of an earlier revision.
func (s *Shard) getAt(ctx context.Context, key string, at Revision) (_ Record, err error) {
	defer s.observe(ctx, "get", key, false).End(&err)
	ctx, end, err := callctx.Begin(ctx, s.n.rt, true)
	if err != nil {
		return Record{}, fmt.Errorf("get %q: %w", key, err)
	}
	defer end()
	g, err := s.resolve(ctx)
	if err != nil {
		return Record{}, err
	}
	reply, _, err := g.router.Ask(ctx, "get", &wire.OwnerRequest{Ask: &wire.OwnerRequest_Read{Read: &wire.Read{Key: []byte(key), At: uint64(at)}}})
	read := reply.GetRead()
	switch {
	case err != nil:
		return Record{}, err
	case read.GetCompacted() != 0:
		return Record{}, fmt.Errorf("get %q: %w", key, &CompactedError{Oldest: Revision(read.GetCompacted())})
	case !read.GetFound():
		return Record{}, fmt.Errorf("get %q: %w", key, ErrNotFound)
	}
	return recordOf(read.GetRecord()), nil
}
