package conformance

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

type watchPair struct {
	request       *pb.WatchCreateRequest
	etcd, oarlock *watch
}

type watch struct {
	stream  pb.Watch_WatchClient
	created *pb.WatchResponse
	cancel  context.CancelFunc
}

func (c *comparison) startWatch() {
	r := c.watch()
	pair := watchPair{r, c.open(c.etcd, r), c.open(pick(c.generator, c.oarlock...), translate(r, c.revisions.toOarlock))}
	c.wantSame(r, pair.oarlock.created, pair.etcd.created)
	c.watches = append(c.watches, pair)
}

func (c *comparison) open(conn *grpc.ClientConn, r *pb.WatchCreateRequest) *watch {
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	check(c.t, err)
	check(c.t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}))
	created, err := stream.Recv()
	check(c.t, err)
	return &watch{stream, created, cancel}
}

func (c *comparison) finishWatches() {
	// etcd reports no progress before a watch's first revision exists.
	c.call(pb.KV_Put_FullMethodName, &pb.PutRequest{Key: []byte("a")}, &pb.PutResponse{})
	for _, pair := range c.watches {
		c.wantSame(pair.request, c.finish(pair.oarlock), c.finish(pair.etcd))
	}
	c.watches = nil
}

// finish returns the progress report or the cancellation that ends a watch, with all events before it.
func (c *comparison) finish(w *watch) *pb.WatchResponse {
	defer w.cancel()
	if w.created.Canceled {
		return w.created
	}
	go func() { // Stops with the stream. etcd ignores the request while the watch is catching up.
		request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
		for again := time.Tick(20 * time.Millisecond); w.stream.Send(request) == nil; {
			<-again
		}
	}()
	var all pb.WatchResponse
	for {
		r, err := w.stream.Recv()
		check(c.t, err)
		all.Events = append(all.Events, r.Events...)
		if r.Canceled {
			r.Header = nil // etcd leaves its revision zero.
		}
		if len(r.Events) == 0 {
			r.Events = all.Events
			return r
		}
	}
}
