package watch

import (
	"context"
	"iter"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/etcdapi/internal/store"
)

// A batch has the changes of one revision. Without changes, it reports progress up to the revision.
type batch struct {
	revision int64
	changes  []node.Event
}

// batches watches a prefix. An error ends the sequence.
func batches(ctx context.Context, shard *node.Shard, prefix string, from int64) iter.Seq2[batch, error] {
	return func(yield func(batch, error) bool) {
		var changes []node.Event
		for e, err := range shard.Watch(ctx, prefix, &node.WatchOptions{From: node.Revision(from), Progress: true}) {
			if e.Type == node.EventPut || e.Type == node.EventDelete {
				changes = append(changes, e)
			}
			if e.More {
				continue
			}
			if !yield(batch{int64(e.Revision), changes}, err) {
				return
			}
			changes = nil
		}
	}
}

// A watcher is one watch of a client. Only the stream's goroutine changes it.
type watcher struct {
	id        int64
	request   *pb.WatchCreateRequest
	span      store.Span
	compacted int64 // the keyspace's compacted revision when the watcher was created
	next      int64 // the first revision that has not been delivered
	stop      context.CancelFunc
}

// advance returns the responses for a batch, which the watcher may have seen already.
func (w *watcher) advance(k *store.Keyspace, b batch) []*pb.WatchResponse {
	if len(b.changes) == 0 {
		return w.progress(b.revision)
	}
	if b.revision < w.next {
		return nil
	}
	w.next = b.revision + 1
	var responses []*pb.WatchResponse
	var last *pb.WatchResponse
	size := 0
	for _, change := range b.changes {
		if !w.wants(change) {
			continue
		}
		if last == nil || w.request.Fragment && size >= store.ChunkBytes {
			last = &pb.WatchResponse{Header: store.Header(b.revision), WatchId: w.id, Fragment: true}
			responses = append(responses, last)
			size = 0
		}
		e := w.event(k, change)
		last.Events = append(last.Events, e)
		size += proto.Size(e)
	}
	if last != nil {
		last.Fragment = false
	}
	return responses
}

func (w *watcher) progress(revision int64) []*pb.WatchResponse {
	w.next = max(w.next, revision+1)
	if !w.request.ProgressNotify || w.next > revision+1 {
		return nil
	}
	return []*pb.WatchResponse{{Header: store.Header(revision), WatchId: w.id}}
}

func (w *watcher) wants(change node.Event) bool {
	filter := pb.WatchCreateRequest_NOPUT
	if change.Type == node.EventDelete {
		filter = pb.WatchCreateRequest_NODELETE
	}
	return w.span.Contains(change.Record.Key) && !slices.Contains(w.request.Filters, filter)
}

func (w *watcher) event(k *store.Keyspace, change node.Event) *mvccpb.Event {
	e := &mvccpb.Event{Type: mvccpb.Event_PUT, Kv: k.KeyValue(change.Record)}
	if change.Type == node.EventDelete {
		e.Type = mvccpb.Event_DELETE
	}
	if w.request.PrevKv && change.Prev.Key != "" && int64(change.Revision) > w.compacted {
		e.PrevKv = k.KeyValue(change.Prev)
	}
	return e
}
