package owner

import (
	"cmp"
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/oarlock/oarlock/node/etcdapi/internal/store"
)

func (c *coordinator) put(ctx context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	response, err := c.txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: r}}}})
	if err != nil {
		return nil, err
	}
	return response.Responses[0].GetResponsePut(), nil
}

func (c *coordinator) txn(ctx context.Context, t *pb.TxnRequest) (*pb.TxnResponse, error) {
	var f footprint
	f.add(c.keyspace, t)
	releaseLeases, err := c.leaseLatches.acquire(ctx, f.leases...)
	if err != nil {
		return nil, err
	}
	defer releaseLeases()
	releaseKeys, err := c.keyLatches.acquire(ctx, f.keys...)
	if err != nil {
		return nil, err
	}
	defer releaseKeys()

	plan, err := c.keyspace.Snapshot().Plan(ctx, t, c.leases.accepts)
	if err != nil {
		return nil, cmp.Or(c.check(), err) // The next coordinator may know a lease that is missing here.
	}
	if err := checkSize(plan.Response); err != nil {
		return nil, err
	}
	if len(plan.Ops) > 0 {
		revision, err := c.commit(plan.Ops...)
		if err != nil {
			return nil, err
		}
		plan.Committed(revision)
	}
	return plan.Response, nil
}

// A footprint is everything that any branch of a transaction uses.
type footprint struct{ leases, keys []access }

func (f *footprint) add(k *store.Keyspace, t *pb.TxnRequest) {
	for _, c := range t.Compare {
		f.keys = append(f.keys, access{span: k.Span(c.Key, c.RangeEnd), mode: reading})
	}
	for _, op := range slices.Concat(t.Success, t.Failure) {
		switch op := op.Request.(type) {
		case *pb.RequestOp_RequestRange:
			f.keys = append(f.keys, access{span: k.Span(op.RequestRange.Key, op.RequestRange.RangeEnd), mode: reading})
		case *pb.RequestOp_RequestDeleteRange:
			f.keys = append(f.keys, access{span: k.Span(op.RequestDeleteRange.Key, op.RequestDeleteRange.RangeEnd)})
		case *pb.RequestOp_RequestPut:
			f.addPut(k, op.RequestPut)
		case *pb.RequestOp_RequestTxn:
			f.add(k, op.RequestTxn)
		}
	}
}

func (f *footprint) addPut(k *store.Keyspace, r *pb.PutRequest) {
	a := access{span: k.Span(r.Key, nil), mode: overwriting, lease: r.Lease}
	if store.ReadsPrevious(r) {
		a.mode = exclusive
	}
	f.keys = append(f.keys, a)
	if r.Lease != 0 {
		f.leases = append(f.leases, access{span: store.Point(k.LeaseKey(r.Lease)), mode: reading})
	}
}

// compact only hides older revisions. The shard frees its history by its own rules.
func (c *coordinator) compact(ctx context.Context, r *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	release, err := c.keyLatches.acquire(ctx, access{span: store.Point(c.keyspace.Compacted)})
	if err != nil {
		return nil, err
	}
	defer release()
	snapshot := c.keyspace.Snapshot()
	compacted, err := snapshot.Compacted(ctx)
	if err != nil {
		return nil, err
	}
	current, err := snapshot.Revision(ctx)
	switch {
	case err != nil:
		return nil, err
	case r.Revision <= compacted:
		return nil, rpctypes.ErrGRPCCompacted
	case r.Revision > current:
		return nil, rpctypes.ErrGRPCFutureRev
	}
	revision, err := c.commit(store.PutNumber(c.keyspace.Compacted, r.Revision))
	return &pb.CompactionResponse{Header: store.Header(revision)}, err
}
