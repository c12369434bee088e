package node

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// Live is the value of one key, kept up to date in the background. Create it with [Typed.Live]. A
// bad value does not replace the last good one. The node logs it, and reports it in
// [Node.BadValues] and [Node.Health].
//
// Its methods are safe for concurrent use, do not contact other nodes and never block.
type Live[T any] struct {
	state   atomic.Pointer[liveState[T]]
	changed syncx.Notifier
}

type liveState[T any] struct {
	value    T
	revision Revision
	err      error
	frozen   *frozenValue // not nil once the context has ended
}

// Live returns the value of key and keeps it up to date until ctx ends or the node stops. The value
// is initial while the key has no record, including after a deletion.
//
// If the record has a bad value, Live starts with the last valid value in the shard's history, or with
// initial if there is none since the record was created. Unlike for [Typed.Get], null is a bad value
// unless the zero value of T encodes as null.
//
// The context is the lifetime of the value, not a timeout for this call. A timeout or a deferred
// cancel freezes the value. [Live.Err] reports that. The log warns of it if ctx had a deadline, and
// the log and [Node.Health] warn if the value stays in use. A node that is stopping does not warn.
//
// Live returns once the current record has been read. It waits for a cluster and a quorum until ctx
// ends. Its errors are those of [Shard.Watch].
func (t Typed[T]) Live(ctx context.Context, key string, initial T) (*Live[T], error) {
	if err := checkKey("live", key); err != nil {
		return nil, err
	}
	l := &Live[T]{}
	l.state.Store(&liveState[T]{value: initial})
	if n := t.Shard.n; n.rt.Ctx.Err() != nil {
		return nil, n.rt.ClosedErr()
	}
	synced := make(chan error, 1)
	// Stops when ctx ends or the node stops. Close does not wait for it, because Decode and
	// Validate may call Close.
	go l.follow(ctx, t, key, synced)
	select {
	case err := <-synced:
		if err != nil {
			return nil, err
		}
		return l, nil
	case <-ctx.Done():
		return nil, base.ContextError(ctx, fmt.Sprintf("live %q", key), false)
	}
}

// follow applies the changes of key until the watch ends. It sends the result of the first read to
// synced.
func (l *Live[T]) follow(ctx context.Context, t Typed[T], key string, synced chan<- error) {
	n, initial := t.Shard.n, l.Load()
	established := false // the first read has succeeded
	var reported *BadValue
	report := func(v *BadValue) {
		n.badValues.replace(reported, v)
		reported = v
	}
	progress := &liveProgress{shard: t.Shard, key: key}
	n.badValues.followers.Store(progress, nil)
	defer n.badValues.followers.Delete(progress)
	for e, err := range t.Shard.Watch(ctx, key, &WatchOptions{Initial: true, Relist: true, exact: true}) {
		switch {
		case err != nil:
			report(nil)
			var frozen *frozenValue
			if established && ctx.Err() != nil {
				frozen = freeze(ctx, t.Shard, key)
			}
			l.fail(err, frozen)
			trySend(synced, err)
		case e.Type == EventSynced:
			established = true
			trySend(synced, nil)
		case e.Type == EventDelete:
			report(nil)
			l.set(liveState[T]{value: initial})
		default:
			next, bad := l.afterPut(ctx, t, e, initial)
			report(bad)
			l.set(next)
		}
		progress.seen.Store(uint64(e.Revision))
	}
}

// afterPut returns the state that follows a put. If the value is bad, it also logs and describes the value.
func (l *Live[T]) afterPut(ctx context.Context, t Typed[T], e Event, initial T) (liveState[T], *BadValue) {
	value, err := t.decodeLive(e.Record.Value)
	if err == nil {
		return liveState[T]{value: value, revision: e.Record.Mod}, nil
	}
	t.Shard.n.rt.Log.Warn("a Live value is invalid, keeping the last good value or the default",
		"shard", t.Shard.ID(), "key", e.Record.Key, "revision", uint64(e.Record.Mod), "err", err)
	next := *l.state.Load()
	if e.Listed { // A listing omits the changes that led to the record.
		if valid, found := t.lastValid(ctx, e.Record, initial); found {
			next = valid
		}
	}
	next.err = err
	return next, &BadValue{Shard: t.Shard.ID(), Key: e.Record.Key, Revision: e.Record.Mod, Err: err}
}

// trySend sends err unless the channel already holds an unreceived value.
func trySend(ch chan<- error, err error) {
	select {
	case ch <- err:
	default:
	}
}

func (l *Live[T]) set(s liveState[T]) {
	l.state.Store(&s)
	l.changed.Notify()
}

func (l *Live[T]) fail(err error, frozen *frozenValue) {
	was := *l.state.Load()
	was.err, was.frozen = err, frozen
	l.set(was)
}

// Load returns the last good value. All callers share its maps, slices and pointers, so do not modify them.
func (l *Live[T]) Load() T {
	s := l.state.Load()
	if s.frozen != nil {
		s.frozen.warn()
	}
	return s.value
}

// Revision returns the revision of the record whose value [Live.Load] returns, or 0 for the initial
// value.
func (l *Live[T]) Revision() Revision { return l.state.Load().revision }

// Err returns nil while [Live.Load] reflects the record. It returns [ErrBadValue] if the record was
// changed to a bad value; Load then returns the last good one. Any other error means that updates
// have stopped.
//
// A partitioned node keeps its last value and reports no error. Use [Typed.Get] before any action
// that must not rely on a stale value.
func (l *Live[T]) Err() error { return l.state.Load().err }

// Changed returns a channel that is closed at the next change. To miss no change, get the channel
// first, then call [Live.Load], and then wait on the channel.
func (l *Live[T]) Changed() <-chan struct{} { return l.changed.Next() }
