// Package watch serves etcd's watch streams.
//
// A stream has any number of watchers. Each watcher follows one watch of the shard, and hands the
// stream one revision at a time. Only the stream's goroutine sends. A slow client therefore stops
// its watchers, which keep nothing but their current page of the history.
package watch

import (
	"cmp"
	"context"
	"errors"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/etcdapi/internal/store"
)

// noWatcher is the ID in a response that is for all watchers of a stream, or for none.
const noWatcher = -1

type stream struct {
	keyspace *store.Keyspace
	client   pb.Watch_WatchServer
	watchers map[int64]*watcher
	nextID   int64
	revision int64 // the highest that the stream has seen
	updates  chan update
	running  sync.WaitGroup
}

// An update is a batch for a watcher, or the error that ended its watch.
type update struct {
	watcher *watcher
	batch   batch
	err     error
}

// Serve serves a stream until its context ends or it fails.
func Serve(k *store.Keyspace, client pb.Watch_WatchServer, requests <-chan *pb.WatchRequest) (err error) {
	s := &stream{keyspace: k, client: client, watchers: map[int64]*watcher{}, updates: make(chan update)}
	defer s.running.Wait()
	ctx, cancel := context.WithCancel(client.Context())
	defer cancel()
	for err == nil {
		select {
		case r, open := <-requests:
			if open {
				err = s.handle(ctx, r)
			} else {
				requests = nil // The JSON gateway closes its side early, and still expects events.
			}
		case u := <-s.updates:
			err = s.apply(u)
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	return err
}

func (s *stream) handle(ctx context.Context, r *pb.WatchRequest) error {
	switch r := r.RequestUnion.(type) {
	case *pb.WatchRequest_CreateRequest:
		return s.create(ctx, r.CreateRequest)
	case *pb.WatchRequest_CancelRequest:
		if w := s.watchers[r.CancelRequest.WatchId]; w != nil {
			return s.cancel(w, 0)
		}
	case *pb.WatchRequest_ProgressRequest:
		return s.reportProgress(ctx)
	}
	return nil
}

func (s *stream) create(ctx context.Context, r *pb.WatchCreateRequest) error {
	snapshot := s.keyspace.Snapshot()
	compacted, err := snapshot.Compacted(ctx)
	if err != nil {
		return err
	}
	s.revision, err = snapshot.Revision(ctx)
	if err != nil {
		return err
	}
	if len(r.Key) == 0 {
		r.Key = []byte{0}
	}
	w := &watcher{request: r, span: s.keyspace.Span(r.Key, r.RangeEnd), next: cmp.Or(r.StartRevision, s.revision+1), compacted: compacted}
	if reason := s.refusal(w); reason != "" {
		return s.client.Send(&pb.WatchResponse{Header: store.Header(s.revision), WatchId: noWatcher, Created: true, Canceled: true, CancelReason: reason})
	}
	w.id = s.chooseID(r.WatchId)
	ctx, w.stop = context.WithCancel(ctx)
	s.watchers[w.id] = w
	if err := s.client.Send(&pb.WatchResponse{Header: store.Header(s.revision), WatchId: w.id, Created: true}); err != nil {
		return err
	}
	if w.next < compacted {
		return s.cancel(w, compacted)
	}
	from := min(w.next, s.revision+1)               // The shard refuses a revision in the future.
	s.running.Go(func() { s.follow(ctx, w, from) }) // Stops with the watcher or the stream.
	return nil
}

// refusal returns etcd's reason to refuse a watcher, or "".
func (s *stream) refusal(w *watcher) string {
	switch {
	case w.next < 0:
		return rpctypes.ErrCompacted.Error()
	case w.span.From == w.span.To:
		return "mvcc: watcher range is empty"
	case w.request.WatchId != 0 && s.watchers[w.request.WatchId] != nil:
		return "mvcc: duplicate watch ID provided on the WatchStream"
	}
	return ""
}

func (s *stream) chooseID(requested int64) int64 {
	if requested != 0 {
		return requested
	}
	for {
		id := s.nextID
		s.nextID++
		if s.watchers[id] == nil {
			return id
		}
	}
}

func (s *stream) follow(ctx context.Context, w *watcher, from int64) {
	for b, err := range batches(ctx, s.keyspace.Shard, w.span.Prefix(), from) {
		select {
		case s.updates <- update{w, b, err}:
		case <-ctx.Done():
			return
		}
	}
}

func (s *stream) apply(u update) error {
	if s.watchers[u.watcher.id] != u.watcher {
		return nil // It was canceled.
	}
	if compacted, ok := errors.AsType[*node.CompactedError](u.err); ok {
		return s.cancel(u.watcher, int64(compacted.Oldest))
	}
	if u.err != nil {
		return u.err
	}
	return s.deliver(u.watcher, u.batch)
}

func (s *stream) deliver(w *watcher, b batch) error {
	s.revision = max(s.revision, b.revision)
	for _, response := range w.advance(s.keyspace, b) {
		if err := s.client.Send(response); err != nil {
			return err
		}
	}
	return nil
}

func (s *stream) cancel(w *watcher, compacted int64) error {
	w.stop()
	delete(s.watchers, w.id)
	return s.client.Send(&pb.WatchResponse{Header: store.Header(s.revision), WatchId: w.id, Canceled: true, CompactRevision: compacted})
}

// reportProgress brings all watchers to the current revision, and tells the client so. Like etcd, it
// does not answer if there is no watcher, or if a watcher starts in the future or is too far behind.
func (s *stream) reportProgress(ctx context.Context) (err error) {
	s.revision, err = s.keyspace.Snapshot().Revision(ctx)
	if err != nil || len(s.watchers) == 0 {
		return err
	}
	from := s.revision + 1
	for _, w := range s.watchers {
		if w.request.StartRevision > s.revision+1 {
			return nil
		}
		from = min(from, w.next)
	}
	if err := s.catchUp(ctx, from, s.revision); errors.Is(err, node.ErrCompacted) {
		return nil
	} else if err != nil {
		return err
	}
	return s.client.Send(&pb.WatchResponse{Header: store.Header(s.revision), WatchId: noWatcher})
}

// catchUp delivers a range of revisions to all watchers. The watch of a prefix takes seconds to report
// that nothing has changed, whereas a watch of the whole shard sees every revision at once.
func (s *stream) catchUp(ctx context.Context, from, to int64) error {
	if from > to {
		return nil
	}
	for b, err := range batches(ctx, s.keyspace.Shard, "", from) {
		if err != nil {
			return err
		}
		for _, w := range s.watchers {
			if err := s.deliver(w, b); err != nil {
				return err
			}
		}
		if b.revision >= to {
			break
		}
	}
	return nil
}
