package store

import (
	"context"
	"fmt"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/oarlock/oarlock/node"
)

// A Snapshot reads a keyspace at the revision that was current during its first read. It is not
// safe for concurrent use.
type Snapshot struct {
	keyspace *Keyspace
	revision int64 // zero before the first read
}

// Snapshot returns a snapshot that has read nothing yet.
func (k *Keyspace) Snapshot() *Snapshot { return &Snapshot{keyspace: k} }

// Revision returns the snapshot's revision.
func (s *Snapshot) Revision(ctx context.Context) (_ int64, err error) {
	if s.revision == 0 {
		_, err = s.Compacted(ctx)
	}
	return s.revision, err
}

// Compacted returns the revision of the last Compact, which is the oldest that clients may read.
func (s *Snapshot) Compacted(ctx context.Context) (int64, error) {
	listing, err := s.list(ctx, Point(s.keyspace.Compacted), node.ListOptions{})
	if err != nil {
		return 0, err
	}
	for r, err := range listing.All() {
		if err != nil {
			return 0, err
		}
		compacted, err := strconv.ParseInt(string(r.Value), 10, 64)
		if err != nil {
			return 0, fmt.Errorf("read %q: %w", r.Key, err)
		}
		if compacted < int64(r.Mod) { // Otherwise it was imported from a cluster with other revisions.
			return compacted, nil
		}
	}
	return NeverCompacted, nil
}

// checkReadable returns an error unless clients may read a revision.
func (s *Snapshot) checkReadable(ctx context.Context, revision int64) error {
	compacted, err := s.Compacted(ctx)
	switch {
	case err != nil:
		return err
	case revision > s.revision:
		return rpctypes.ErrGRPCFutureRev
	case revision < compacted:
		return rpctypes.ErrGRPCCompacted
	}
	return nil
}

// list lists a span at o.At, or else at the snapshot's revision.
func (s *Snapshot) list(ctx context.Context, span Span, o node.ListOptions) (*node.Listing, error) {
	o.From, o.To = span.From, span.To
	if o.At == 0 {
		o.At = node.Revision(s.revision)
	} else if err := s.checkReadable(ctx, int64(o.At)); err != nil {
		return nil, err
	}
	listing, err := s.keyspace.Shard.List(ctx, "", &o)
	switch {
	case err != nil:
		return nil, err
	case listing.Revision == 0:
		return nil, ErrNoRevision
	case s.revision == 0:
		s.revision = int64(listing.Revision)
	}
	return listing, nil
}

// Keys returns the keys of a span, and their count if the options ask for it.
func (s *Snapshot) Keys(ctx context.Context, span Span, o node.ListOptions) (kvs []*mvccpb.KeyValue, count int, err error) {
	listing, err := s.list(ctx, span, o)
	if err != nil {
		return nil, 0, err
	}
	for r, err := range listing.All() {
		if err != nil {
			return nil, 0, err
		}
		kvs = append(kvs, s.keyspace.KeyValue(r))
	}
	return kvs, listing.Count, nil
}

// Header returns a response header that has only its revision.
func Header(revision int64) *pb.ResponseHeader { return &pb.ResponseHeader{Revision: revision} }
