package conformance

import (
	"math/rand/v2"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// A generator makes random requests with etcd's revisions. Some of them are invalid.
type generator struct {
	*rand.Rand
	revisions *revisions
}

func (g generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func pick[T any](g generator, values ...T) T { return values[g.IntN(len(values))] }

// sometimes returns v in one of n calls, and otherwise the zero value.
func sometimes[T any](g generator, n int, v T) (zero T) {
	if g.oneIn(n) {
		return v
	}
	return zero
}

func (g generator) key() []byte {
	if g.oneIn(200) {
		return nil
	}
	return []byte(pick(g, "\x00", "a", "b", "c", "\xff") + pick(g, "", "", "\x00", "/", "/1", "0", "\xff"))
}

func (g generator) end() []byte { return pick(g, nil, nil, g.key(), g.key(), []byte{0}) }

func (g generator) value() []byte {
	return []byte(pick(g, "", "1", "2", "\x00", strings.Repeat("long", 100)))
}

func (g generator) lease() int64 { return pick[int64](g, 1, 2, -3, 1<<62) }

func (g generator) revision() int64 {
	if g.oneIn(8) {
		return pick[int64](g, -2, -1, 0, 1, future)
	}
	return max(1, g.revisions.current()-g.Int64N(20))
}

func (g generator) get() *pb.RangeRequest {
	return &pb.RangeRequest{
		Key: g.key(), RangeEnd: g.end(), Limit: sometimes(g, 2, g.Int64N(7)-1), Revision: sometimes(g, 3, g.revision()),
		SortOrder:  pb.RangeRequest_SortOrder(g.IntN(3) + sometimes(g, 200, 3)),
		SortTarget: pb.RangeRequest_SortTarget(sometimes(g, 2, g.IntN(5))),
		KeysOnly:   g.oneIn(4), CountOnly: g.oneIn(8), Serializable: g.oneIn(4),
		MinModRevision: sometimes(g, 10, g.revision()), MaxModRevision: sometimes(g, 10, g.revision()),
		MinCreateRevision: sometimes(g, 10, g.revision()), MaxCreateRevision: sometimes(g, 10, g.revision()),
	}
}

func (g generator) put() *pb.PutRequest {
	r := &pb.PutRequest{Key: g.key(), Lease: sometimes(g, 4, g.lease()), PrevKv: g.oneIn(2), IgnoreValue: g.oneIn(15), IgnoreLease: g.oneIn(15)}
	if !r.IgnoreValue || g.oneIn(8) {
		r.Value = g.value()
	}
	return r
}

func (g generator) deletion() *pb.DeleteRangeRequest {
	return &pb.DeleteRangeRequest{Key: g.key(), RangeEnd: sometimes(g, 2, g.end()), PrevKv: g.oneIn(2)}
}

func (g generator) compare() *pb.Compare {
	c := pick(g,
		&pb.Compare{Target: pb.Compare_VERSION, TargetUnion: &pb.Compare_Version{Version: g.Int64N(3)}},
		&pb.Compare{Target: pb.Compare_CREATE, TargetUnion: &pb.Compare_CreateRevision{CreateRevision: g.revision()}},
		&pb.Compare{Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: g.revision()}},
		&pb.Compare{Target: pb.Compare_VALUE, TargetUnion: &pb.Compare_Value{Value: g.value()}},
		&pb.Compare{Target: pb.Compare_LEASE, TargetUnion: &pb.Compare_Lease{Lease: sometimes(g, 2, g.lease())}},
	)
	c.Key, c.RangeEnd, c.Result = g.key(), g.end(), pb.Compare_CompareResult(g.IntN(4))
	return c
}

func (g generator) txn(depth int) *pb.TxnRequest {
	t := &pb.TxnRequest{Success: g.branch(depth), Failure: g.branch(depth)}
	for range g.IntN(3) + sometimes(g, 100, 126) {
		t.Compare = append(t.Compare, g.compare())
	}
	return t
}

func (g generator) branch(depth int) (ops []*pb.RequestOp) {
	for range g.IntN(5) {
		op := &pb.RequestOp{}
		switch n := g.IntN(8); {
		case n < 3:
			op.Request = &pb.RequestOp_RequestPut{RequestPut: g.put()}
		case n == 3:
			op.Request = &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: g.deletion()}
		case n == 4 && depth > 0:
			op.Request = &pb.RequestOp_RequestTxn{RequestTxn: g.txn(depth - 1)}
		default:
			op.Request = &pb.RequestOp_RequestRange{RequestRange: g.get()}
		}
		ops = append(ops, op)
	}
	return ops
}

func (g generator) watch() *pb.WatchCreateRequest {
	return &pb.WatchCreateRequest{
		Key: g.key(), RangeEnd: g.end(), PrevKv: g.oneIn(2), WatchId: sometimes(g, 3, g.Int64N(9)),
		StartRevision: sometimes(g, 2, min(g.revision(), g.revisions.current())),
		Filters:       sometimes(g, 3, []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_FilterType(g.IntN(2))}),
	}
}
