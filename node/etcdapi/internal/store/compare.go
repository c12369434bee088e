package store

import (
	"bytes"
	"cmp"
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/oarlock/oarlock/node"
)

// satisfies reports whether each comparison holds for every key in its range.
func (s *Snapshot) satisfies(ctx context.Context, comparisons []*pb.Compare) (bool, error) {
	for _, c := range comparisons {
		needsValue := c.Target == pb.Compare_VALUE || c.Target == pb.Compare_LEASE
		kvs, _, err := s.Keys(ctx, s.keyspace.Span(c.Key, c.RangeEnd), node.ListOptions{KeysOnly: !needsValue})
		if err != nil {
			return false, err
		}
		// An absent key has no value to compare, and all of its numbers are zero.
		if len(kvs) == 0 && (c.Target == pb.Compare_VALUE || !holds(c, nil)) {
			return false, nil
		}
		for _, kv := range kvs {
			if !holds(c, kv) {
				return false, nil
			}
		}
	}
	return true, nil
}

func holds(c *pb.Compare, kv *mvccpb.KeyValue) bool {
	order := 0
	switch c.Target {
	case pb.Compare_VERSION:
		order = cmp.Compare(kv.GetVersion(), c.GetVersion())
	case pb.Compare_CREATE:
		order = cmp.Compare(kv.GetCreateRevision(), c.GetCreateRevision())
	case pb.Compare_MOD:
		order = cmp.Compare(kv.GetModRevision(), c.GetModRevision())
	case pb.Compare_VALUE:
		order = bytes.Compare(kv.GetValue(), c.GetValue())
	case pb.Compare_LEASE:
		order = cmp.Compare(kv.GetLease(), c.GetLease())
	}
	switch c.Result {
	case pb.Compare_LESS:
		return order < 0
	case pb.Compare_EQUAL:
		return order == 0
	case pb.Compare_GREATER:
		return order > 0
	case pb.Compare_NOT_EQUAL:
		return order != 0
	}
	return true // as in etcd
}
