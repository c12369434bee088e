package store

import (
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
)

// MaxChanges is the number of records that one revision can change.
const MaxChanges = fsm.MaxTxnOps

// A Plan is a transaction that has been evaluated, but not committed.
type Plan struct {
	// Ops are the transaction's changes, in order.
	Ops []node.Op
	// Response is complete if there are no Ops, and otherwise after Committed.
	Response *pb.TxnResponse

	snapshot *Snapshot
	hasLease func(id int64) bool
	// The fields of the response that get the revision before the commit, and that of the commit.
	before, after []*int64
}

// Plan evaluates a valid transaction. hasLease may be nil if the transaction is read-only.
func (s *Snapshot) Plan(ctx context.Context, t *pb.TxnRequest, hasLease func(id int64) bool) (_ *Plan, err error) {
	p := &Plan{snapshot: s, hasLease: hasLease}
	p.Response, err = p.txn(ctx, t)
	if err != nil {
		return nil, err
	}
	p.Response.Header = p.header()
	if len(p.Ops) == 0 {
		revision, err := s.Revision(ctx)
		if err != nil {
			return nil, err
		}
		setAll(p.before, revision)
	}
	return p, nil
}

// Committed completes the response with the revision at which the Ops were applied.
func (p *Plan) Committed(revision int64) {
	setAll(p.before, revision-1)
	setAll(p.after, revision)
}

func setAll(fields []*int64, revision int64) {
	for _, field := range fields {
		*field = revision
	}
}

// header returns the header for the operation that was just evaluated.
func (p *Plan) header() *pb.ResponseHeader {
	h := &pb.ResponseHeader{}
	if len(p.Ops) == 0 {
		p.before = append(p.before, &h.Revision)
	} else {
		p.after = append(p.after, &h.Revision)
	}
	return h
}

// txn evaluates one level of nesting. Comparisons at all levels see the state before the transaction.
func (p *Plan) txn(ctx context.Context, t *pb.TxnRequest) (*pb.TxnResponse, error) {
	succeeded, err := p.snapshot.satisfies(ctx, t.Compare)
	if err != nil {
		return nil, err
	}
	branch := t.Failure
	if succeeded {
		branch = t.Success
	}
	response := &pb.TxnResponse{Header: &pb.ResponseHeader{}, Succeeded: succeeded}
	for _, op := range branch {
		result, err := p.evaluate(ctx, op)
		if err != nil {
			return nil, err
		}
		response.Responses = append(response.Responses, result)
	}
	return response, nil
}

func (p *Plan) evaluate(ctx context.Context, op *pb.RequestOp) (*pb.ResponseOp, error) {
	switch op := op.Request.(type) {
	case *pb.RequestOp_RequestRange:
		r, err := p.read(ctx, op.RequestRange)
		return &pb.ResponseOp{Response: &pb.ResponseOp_ResponseRange{ResponseRange: r}}, err
	case *pb.RequestOp_RequestPut:
		r, err := p.put(ctx, op.RequestPut)
		return &pb.ResponseOp{Response: &pb.ResponseOp_ResponsePut{ResponsePut: r}}, err
	case *pb.RequestOp_RequestDeleteRange:
		r, err := p.deleteRange(ctx, op.RequestDeleteRange)
		return &pb.ResponseOp{Response: &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: r}}, err
	}
	r, err := p.txn(ctx, op.GetRequestTxn())
	return &pb.ResponseOp{Response: &pb.ResponseOp_ResponseTxn{ResponseTxn: r}}, err
}

func (p *Plan) read(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	if r.Revision < 0 { // Only in a transaction does etcd check such a revision.
		if err := p.snapshot.checkReadable(ctx, r.Revision); err != nil {
			return nil, err
		}
	}
	kvs, count, err := p.keys(ctx, p.snapshot.keyspace.Span(r.Key, r.RangeEnd), listOptions(r))
	if err != nil {
		return nil, err
	}
	response := rangeResponse(r, kvs, count)
	response.Header = p.header()
	return response, nil
}

// ReadsPrevious reports whether a put depends on the key's previous record.
func ReadsPrevious(r *pb.PutRequest) bool { return r.PrevKv || r.IgnoreValue || r.IgnoreLease }

func (p *Plan) put(ctx context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	if err := p.checkPut(r); err != nil {
		return nil, err
	}
	key := p.snapshot.keyspace.Keys + string(r.Key)
	var previous *mvccpb.KeyValue
	if ReadsPrevious(r) {
		kvs, _, err := p.snapshot.Keys(ctx, Point(key), node.ListOptions{})
		switch {
		case err != nil:
			return nil, err
		case len(kvs) > 0:
			previous = kvs[0]
		case r.IgnoreValue || r.IgnoreLease:
			return nil, rpctypes.ErrGRPCKeyNotFound
		}
	}
	value, lease := r.Value, r.Lease
	if r.IgnoreValue {
		value = previous.GetValue()
	}
	if r.IgnoreLease {
		lease = previous.GetLease()
	}
	if err := p.add(node.PutOp(key, encodeValue(lease, value), nil)); err != nil {
		return nil, err
	}
	response := &pb.PutResponse{Header: p.header()}
	if r.PrevKv {
		response.PrevKv = previous
	}
	return response, nil
}

func (p *Plan) checkPut(r *pb.PutRequest) error {
	const maxValue = fsm.MaxValue - leaseBytes
	maxKey := fsm.MaxKey - len(p.snapshot.keyspace.Keys)
	switch {
	case len(r.Key) > maxKey:
		return TooLarge("the key has %d bytes, and the limit is %d", len(r.Key), maxKey)
	case len(r.Value) > maxValue:
		return TooLarge("the value has %d bytes, and the limit is %d", len(r.Value), maxValue)
	case r.Lease != 0 && !p.hasLease(r.Lease):
		return rpctypes.ErrGRPCLeaseNotFound
	}
	return nil
}

func (p *Plan) deleteRange(ctx context.Context, r *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	k := p.snapshot.keyspace
	kvs, _, err := p.keys(ctx, k.Span(r.Key, r.RangeEnd), node.ListOptions{Limit: MaxChanges + 1, KeysOnly: !r.PrevKv})
	if err != nil {
		return nil, err
	}
	for _, kv := range kvs {
		if err := p.add(node.DeleteOp(k.Keys + string(kv.Key))); err != nil {
			return nil, err
		}
	}
	response := &pb.DeleteRangeResponse{Header: p.header(), Deleted: int64(len(kvs))}
	if r.PrevKv {
		response.PrevKvs = kvs
	}
	return response, nil
}

func (p *Plan) add(op node.Op) error {
	switch {
	case slices.ContainsFunc(p.Ops, func(earlier node.Op) bool { return earlier.Key == op.Key }):
		return rpctypes.ErrGRPCDuplicateKey
	case len(p.Ops) == MaxChanges:
		return TooLarge("the transaction changes more than the limit of %d keys", MaxChanges)
	}
	p.Ops = append(p.Ops, op)
	return nil
}

// keys is like Snapshot.Keys, but the current state includes the transaction's changes so far.
func (p *Plan) keys(ctx context.Context, span Span, o node.ListOptions) ([]*mvccpb.KeyValue, int, error) {
	changes := slices.DeleteFunc(slices.Clone(p.Ops), func(op node.Op) bool { return !span.Contains(op.Key) })
	if o.At != 0 || len(changes) == 0 {
		return p.snapshot.Keys(ctx, span, o)
	}
	kvs, _, err := p.snapshot.Keys(ctx, span, node.ListOptions{KeysOnly: o.KeysOnly})
	if err != nil {
		return nil, 0, err
	}
	for _, op := range changes {
		if o.KeysOnly {
			op.Value = nil
		}
		kvs = p.apply(kvs, op)
	}
	count := len(kvs)
	if o.Reverse {
		slices.Reverse(kvs)
	}
	if o.Limit > 0 {
		kvs = kvs[:min(o.Limit, count)]
	}
	return kvs, count, nil
}

// apply applies a change to sorted keys. Until the commit, the change has the next revision.
func (p *Plan) apply(kvs []*mvccpb.KeyValue, op node.Op) []*mvccpb.KeyValue {
	next := node.Revision(p.snapshot.revision + 1)
	kv := p.snapshot.keyspace.KeyValue(node.Record{Key: op.Key, Value: op.Value, Create: next, Mod: next, Version: 1})
	i, existed := slices.BinarySearchFunc(kvs, kv, func(a, b *mvccpb.KeyValue) int { return slices.Compare(a.Key, b.Key) })
	if op.Kind == node.OpDelete {
		return slices.Delete(kvs, i, i+1) // Only existing keys are deleted.
	}
	p.after = append(p.after, &kv.ModRevision)
	if !existed {
		p.after = append(p.after, &kv.CreateRevision)
		return slices.Insert(kvs, i, kv)
	}
	kv.CreateRevision = kvs[i].CreateRevision
	kv.Version = kvs[i].Version + 1
	kvs[i] = kv
	return kvs
}
