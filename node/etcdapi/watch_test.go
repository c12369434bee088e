package etcdapi_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A requested progress report comes at once, after all events, and covers other records' revisions.
func TestWatch_RequestProgress(t *testing.T) {
	inCluster(t, nil, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		start := must(c.client.Put(ctx, "a", "")).Header.Revision
		stream := watch(ctx, t, c.client, &pb.WatchCreateRequest{Key: []byte("idle"), ProgressNotify: true})
		create(stream, &pb.WatchCreateRequest{Key: []byte("a"), StartRevision: start + 5})
		for range 20 {
			must(c.clients[c.owner].Put(ctx, "a", ""))
		}
		current := int64(must(c.Node(c.owner).ShardAt(1).Put(ctx, "record", nil, nil)))
		create(stream, &pb.WatchCreateRequest{Key: []byte("a"), StartRevision: start})
		asked := time.Now()
		must(0, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{}}))
		var events [3]int // of each watcher
		r := must(stream.Recv())
		for ; r.WatchId != -1; r = must(stream.Recv()) {
			events[r.WatchId] += len(r.Events)
		}
		if want := [3]int{0, 16, 21}; events != want || r.Header.Revision != current || time.Since(asked) > time.Second/2 {
			t.Errorf("got %d events and revision %d after %v, want %d and %d at once", events, r.Header.Revision, time.Since(asked), want, current)
		}
		if r := must(stream.Recv()); r.WatchId != 0 || r.Header.Revision != current {
			t.Errorf("got %v, want the first watcher's periodic report of revision %d", r, current)
		}
		must(0, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: 1}}}))
		canceled := must(stream.Recv())
		must(c.client.Put(ctx, "a", ""))
		if r := must(stream.Recv()); !canceled.Canceled || r.WatchId != 2 {
			t.Errorf("got %v and %v, want a cancellation and an event for watcher 2", canceled, r)
		}
	})
}

// The server keeps no backlog for a client that does not read. The watch ends without a gap instead.
func TestWatch_SlowClient(t *testing.T) {
	short := &nodetest.Options{Config: func(_ int, c *node.Config) { c.History = 100 }}
	inCluster(t, short, func(t *testing.T, c *cluster) {
		stream := watch(t.Context(), t, c.client, &pb.WatchCreateRequest{})
		const writes = 400
		for range writes {
			must(c.client.Put(t.Context(), "a", strings.Repeat("v", 16<<10)))
		}
		time.Sleep(time.Minute)
		for version := int64(1); version <= writes; version++ {
			r := must(stream.Recv())
			if r.Canceled && r.CompactRevision > 0 {
				return
			}
			if got := r.Events[0].Kv.Version; got != version {
				t.Fatalf("got version %d, want %d", got, version)
			}
		}
		t.Error("got all events, want a watch that fell behind the history")
	})
}

// On request, a large revision arrives in fragments.
func TestWatch_Fragments(t *testing.T) {
	inCluster(t, nil, func(t *testing.T, c *cluster) {
		for i := range 4 {
			must(c.client.Put(t.Context(), fmt.Sprint(i), strings.Repeat("v", 400<<10)))
		}
		stream := watch(t.Context(), t, c.client, &pb.WatchCreateRequest{PrevKv: true, Fragment: true})
		must(c.client.Delete(t.Context(), "", clientv3.WithPrefix()))
		first, last := must(stream.Recv()), must(stream.Recv())
		if events := len(first.Events) + len(last.Events); !first.Fragment || last.Fragment || events != 4 {
			t.Errorf("got the flags %t and %t with %d events, want true and false with 4", first.Fragment, last.Fragment, events)
		}
	})
}

// watch watches r.Key, or all keys. clientv3's own watches would stop virtual time, because they wait
// for a channel from outside the bubble.
func watch(ctx context.Context, t *testing.T, client *clientv3.Client, r *pb.WatchCreateRequest) pb.Watch_WatchClient {
	if r.Key == nil {
		r.RangeEnd = []byte{0}
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	t.Cleanup(cancel)
	stream := must(pb.NewWatchClient(client.ActiveConnection()).Watch(ctx))
	create(stream, r)
	must(stream.Recv())
	return stream
}

func create(stream pb.Watch_WatchClient, r *pb.WatchCreateRequest) {
	must(0, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}))
}

// A partitioned node fails what requires a leader, and keeps other watches and serializable reads.
func TestWatch_RequireLeader(t *testing.T) {
	inCluster(t, nil, func(t *testing.T, c *cluster) {
		ctx, client := t.Context(), c.clients[c.owner]
		strict := clientv3.WithRequireLeader(ctx)
		must(client.Put(strict, "a", "old"))
		ending := watch(strict, t, client, &pb.WatchCreateRequest{})
		lasting := watch(ctx, t, client, &pb.WatchCreateRequest{})
		c.Isolate(c.owner)
		if _, err := ending.Recv(); !errors.Is(err, rpctypes.ErrGRPCNoLeader) {
			t.Errorf("watch: got %v, want %v", err, rpctypes.ErrNoLeader)
		}
		if _, err := client.Put(strict, "a", "lost"); !errors.Is(err, rpctypes.ErrNoLeader) {
			t.Errorf("put: got %v, want %v", err, rpctypes.ErrNoLeader)
		}
		must(c.client.Put(ctx, "a", "new"))
		if got := must(client.Get(ctx, "a", clientv3.WithSerializable())).Kvs[0].Value; string(got) != "old" {
			t.Errorf("serializable get: got %q, want old", got)
		}
		c.Heal()
		if r := must(lasting.Recv()); len(r.Events) != 1 || string(r.Events[0].Kv.Value) != "new" {
			t.Errorf("got %+v, want the put of new", r)
		}
		time.Sleep(5 * time.Second)
		must(client.Put(strict, "a", "healed"))
	})
}
