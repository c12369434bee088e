package store

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/oarlock/oarlock/node"
)

// ChunkBytes is the approximate size of a part of a streamed response.
const ChunkBytes = 1 << 20

// Range answers a valid request.
func (s *Snapshot) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	kvs, count, err := s.Keys(ctx, s.keyspace.Span(r.Key, r.RangeEnd), listOptions(r))
	if err != nil {
		return nil, err
	}
	response := rangeResponse(r, kvs, count)
	response.Header = Header(s.revision)
	return response, nil
}

// RangeStream answers a valid request in parts. It passes all parts but the last to send.
func (s *Snapshot) RangeStream(ctx context.Context, r *pb.RangeRequest, send func(*pb.RangeResponse) error) (*pb.RangeResponse, error) {
	switch {
	case !limitsInKeyOrder(r):
		return nil, status.Error(codes.Unimplemented, "RangeStream does not support custom sort orders")
	case filtersRevisions(r):
		return nil, status.Error(codes.Unimplemented, "RangeStream does not support revision filters")
	case r.CountOnly || r.SortTarget != pb.RangeRequest_KEY:
		return s.Range(ctx, r)
	}
	o := listOptions(r)
	o.Limit = max(0, o.Limit-1)
	listing, err := s.list(ctx, s.keyspace.Span(r.Key, r.RangeEnd), o)
	if err != nil {
		return nil, err
	}
	var kvs []*mvccpb.KeyValue
	size := 0
	for record, err := range listing.All() {
		if err != nil {
			return nil, err
		}
		if size >= ChunkBytes {
			if err := send(&pb.RangeResponse{Kvs: kvs}); err != nil {
				return nil, err
			}
			kvs, size = nil, 0
		}
		kvs = append(kvs, s.keyspace.KeyValue(record))
		size += len(record.Key) + len(record.Value)
	}
	more := o.Limit > 0 && listing.Count > o.Limit
	return &pb.RangeResponse{Header: Header(s.revision), Kvs: kvs, More: more, Count: int64(listing.Count)}, nil
}

// listOptions selects the records from which rangeResponse can build the response.
func listOptions(r *pb.RangeRequest) node.ListOptions {
	o := node.ListOptions{
		At:       node.Revision(max(0, r.Revision)),
		Count:    true,
		KeysOnly: r.CountOnly || r.KeysOnly && r.SortTarget != pb.RangeRequest_VALUE,
		Reverse:  r.SortTarget == pb.RangeRequest_KEY && r.SortOrder == pb.RangeRequest_DESCEND,
	}
	needsAll := filtersRevisions(r) || !limitsInKeyOrder(r) && !o.Reverse
	if r.CountOnly {
		o.Limit = 1
	} else if r.Limit > 0 && r.Limit < math.MaxInt32 && !needsAll {
		o.Limit = int(r.Limit) + 1 // The extra record shows whether there are more.
	}
	return o
}

// limitsInKeyOrder reports whether the limit selects the first keys. In etcd, that includes a
// request with a sort target but no sort order.
func limitsInKeyOrder(r *pb.RangeRequest) bool {
	ascendingKeys := r.SortTarget == pb.RangeRequest_KEY && r.SortOrder == pb.RangeRequest_ASCEND
	return ascendingKeys || r.SortOrder == pb.RangeRequest_NONE
}

func filtersRevisions(r *pb.RangeRequest) bool {
	return cmp.Or(r.MinModRevision, r.MaxModRevision, r.MinCreateRevision, r.MaxCreateRevision) != 0
}

// rangeResponse filters, sorts and limits the keys that listOptions has selected.
func rangeResponse(r *pb.RangeRequest, kvs []*mvccpb.KeyValue, count int) *pb.RangeResponse {
	if r.CountOnly {
		return &pb.RangeResponse{Count: int64(count)}
	}
	kvs = slices.DeleteFunc(kvs, func(kv *mvccpb.KeyValue) bool {
		return outside(kv.ModRevision, r.MinModRevision, r.MaxModRevision) ||
			outside(kv.CreateRevision, r.MinCreateRevision, r.MaxCreateRevision)
	})
	sortKeys(kvs, r.SortTarget, r.SortOrder == pb.RangeRequest_DESCEND)
	more := r.Limit > 0 && int64(len(kvs)) > r.Limit
	if more {
		kvs = kvs[:r.Limit]
	}
	if r.KeysOnly {
		for _, kv := range kvs {
			kv.Value = nil
		}
	}
	return &pb.RangeResponse{Kvs: kvs, More: more, Count: int64(count)}
}

// outside reports whether a revision violates a bound. Zero means no bound.
func outside(revision, low, high int64) bool { return revision < low || high != 0 && revision > high }

func sortKeys(kvs []*mvccpb.KeyValue, target pb.RangeRequest_SortTarget, descending bool) {
	slices.SortFunc(kvs, func(a, b *mvccpb.KeyValue) int {
		if descending {
			a, b = b, a
		}
		switch target {
		case pb.RangeRequest_VERSION:
			return cmp.Compare(a.Version, b.Version)
		case pb.RangeRequest_CREATE:
			return cmp.Compare(a.CreateRevision, b.CreateRevision)
		case pb.RangeRequest_MOD:
			return cmp.Compare(a.ModRevision, b.ModRevision)
		case pb.RangeRequest_VALUE:
			return bytes.Compare(a.Value, b.Value)
		}
		return bytes.Compare(a.Key, b.Key)
	})
}
