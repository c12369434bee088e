package conformance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"
)

// The same requests and watches get the same answers and errors from etcd and from oarlock, with
// revisions compared by their order. The sequences share a shard, so they see each other as gaps.
func TestSameAnswersAsEtcd(t *testing.T) {
	first, count := uint64(1), uint64(4)
	if text := os.Getenv("OARLOCK_SEED"); text != "" {
		seed, err := strconv.ParseUint(text, 10, 64)
		check(t, err)
		first, count = seed, 20
	}
	nodes := startNodes(t)
	for seed := first; seed < first+count; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			c := &comparison{t: t, etcd: startEtcd(t), oarlock: serve(t, nodes, fmt.Sprint(seed))}
			c.generator = generator{rand.New(rand.NewPCG(seed, 0)), &revisions{}}
			c.call(pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: []byte("a")}, &pb.RangeResponse{})
			for range 1500 {
				c.step()
			}
			c.finishWatches()
		})
	}
}

type comparison struct {
	generator
	t       *testing.T
	etcd    *grpc.ClientConn
	oarlock []*grpc.ClientConn
	watches []watchPair
}

func (c *comparison) step() {
	switch n := c.IntN(100); {
	case n < 25:
		c.call(pb.KV_Put_FullMethodName, c.put(), &pb.PutResponse{})
	case n < 45:
		c.call(pb.KV_Range_FullMethodName, c.get(), &pb.RangeResponse{})
	case n < 50:
		r := c.get()
		r.SortTarget = pb.RangeRequest_KEY // Otherwise etcd sorts each part on its own.
		c.call(pb.KV_RangeStream_FullMethodName, r, &pb.RangeStreamResponse{})
	case n < 80:
		c.call(pb.KV_Txn_FullMethodName, c.txn(2), &pb.TxnResponse{})
	case n < 84:
		c.call(pb.KV_DeleteRange_FullMethodName, c.deletion(), &pb.DeleteRangeResponse{})
	case n < 88:
		r := &pb.LeaseGrantRequest{ID: c.lease(), TTL: pick[int64](c.generator, 3600, 7200, 9e9, 9e9+1)}
		c.call(pb.Lease_LeaseGrant_FullMethodName, r, &pb.LeaseGrantResponse{})
	case n < 90:
		c.call(pb.Lease_LeaseRevoke_FullMethodName, &pb.LeaseRevokeRequest{ID: c.lease()}, &pb.LeaseRevokeResponse{})
	case n < 93:
		c.call(pb.Lease_LeaseTimeToLive_FullMethodName, &pb.LeaseTimeToLiveRequest{ID: c.lease(), Keys: c.oneIn(2)}, &pb.LeaseTimeToLiveResponse{})
		c.call(pb.Lease_LeaseKeepAlive_FullMethodName, &pb.LeaseKeepAliveRequest{ID: c.lease()}, &pb.LeaseKeepAliveResponse{})
		c.call(pb.Lease_LeaseLeases_FullMethodName, &pb.LeaseLeasesRequest{}, &pb.LeaseLeasesResponse{})
	case n < 99:
		c.startWatch()
	default:
		c.finishWatches() // In etcd, a compaction races with the delivery of events.
		c.call(pb.KV_Compact_FullMethodName, &pb.CompactionRequest{Revision: c.revision(), Physical: true}, &pb.CompactionResponse{})
	}
}

// call sends a request to both stores. The response must be empty.
func (c *comparison) call(method string, request, response proto.Message) {
	got, gotErr := invoke(c.t.Context(), pick(c.generator, c.oarlock...), method, translate(request, c.revisions.toOarlock), response)
	if t, ok := request.(*pb.TxnRequest); ok && errors.Is(gotErr, rpctypes.ErrGRPCDuplicateKey) && mayEvadeDuplicateCheck(t, false) {
		return
	}
	want, wantErr := invoke(c.t.Context(), c.etcd, method, request, response)
	if !errors.Is(gotErr, wantErr) {
		c.t.Fatalf("%s %v: got %v, want %v", method, request, gotErr, wantErr)
	}
	if revisionOf(want) > c.revisions.current() {
		*c.revisions = append(*c.revisions, revisionOf(got))
	}
	c.wantSame(request, got, want)
}

func (c *comparison) wantSame(request, got, want proto.Message) {
	got, want = translate(got, c.revisions.toEtcd), translate(want, unchanged)
	if !proto.Equal(got, want) {
		c.t.Fatalf("%T %[1]v (-etcd +oarlock):\n%s", request, cmp.Diff(want, got, protocmp.Transform()))
	}
}

// mayEvadeDuplicateCheck reports whether etcd may let a transaction put and delete the same key,
// which is a documented difference.
func mayEvadeDuplicateCheck(t *pb.TxnRequest, nested bool) bool {
	return slices.ContainsFunc(slices.Concat(t.GetSuccess(), t.GetFailure()), func(op *pb.RequestOp) bool {
		if r := op.GetRequestDeleteRange(); r != nil {
			return nested || string(r.RangeEnd) == "\x00"
		}
		return mayEvadeDuplicateCheck(op.GetRequestTxn(), true)
	})
}

// invoke sends one request to any kind of method, and merges the responses.
func invoke(ctx context.Context, conn *grpc.ClientConn, method string, request, empty proto.Message) (proto.Message, error) {
	merged := proto.Clone(empty)
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, method)
	if err == nil {
		err = stream.SendMsg(request)
	}
	for err == nil {
		part := proto.Clone(empty)
		err = stream.RecvMsg(part)
		proto.Merge(merged, part)
	}
	if errors.Is(err, io.EOF) {
		return merged, nil
	}
	return merged, err
}

func revisionOf(response proto.Message) int64 {
	if r, ok := response.(interface{ GetHeader() *pb.ResponseHeader }); ok {
		return r.GetHeader().GetRevision()
	}
	return 0
}
