package conformance

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// future is a revision that neither store reaches.
const future = 1 << 62

// revisions has oarlock's revision for each of etcd's, starting with etcd's revision 1.
type revisions []int64

func (r revisions) current() int64 { return int64(len(r)) }

func (r revisions) toOarlock(revision int64) int64 {
	if revision < 1 || revision > r.current() {
		return revision
	}
	return r[revision-1]
}

// toEtcd maps a revision that changed no key to the last revision that did.
func (r revisions) toEtcd(revision int64) int64 {
	n, _ := slices.BinarySearch(r, revision+1)
	return int64(n)
}

func unchanged(revision int64) int64 { return revision }

// translate returns a copy of m with other revisions, and without what may differ between two servers.
func translate[M proto.Message](m M, convert func(int64) int64) M {
	m = proto.CloneOf(m)
	translateInPlace(m.ProtoReflect(), convert)
	return m
}

func translateInPlace(m protoreflect.Message, convert func(int64) int64) {
	switch m := m.Interface().(type) {
	case *pb.ResponseHeader:
		m.ClusterId, m.MemberId, m.RaftTerm = min(m.ClusterId, 1), min(m.MemberId, 1), min(m.RaftTerm, 1)
	case *pb.LeaseTimeToLiveResponse:
		m.TTL = min(m.TTL, 1)
		slices.SortFunc(m.Keys, bytes.Compare)
	case *pb.LeaseLeasesResponse:
		slices.SortFunc(m.Leases, func(a, b *pb.LeaseStatus) int { return cmp.Compare(a.ID, b.ID) })
	}
	for field, value := range m.Range {
		switch {
		case strings.HasSuffix(string(field.Name()), "revision"):
			m.Set(field, protoreflect.ValueOfInt64(convert(value.Int())))
		case field.Message() == nil:
		case field.IsList():
			for i := range value.List().Len() {
				translateInPlace(value.List().Get(i).Message(), convert)
			}
		default:
			translateInPlace(value.Message(), convert)
		}
	}
}
