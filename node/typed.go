package node

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"sync/atomic"

	"github.com/oarlock/oarlock/node/internal/syncx"
)

// Typed reads and writes records as values of type T. The default encoding is JSON, so only Shard
// must be set:
//
//	limits := node.Typed[Limits]{Shard: s}
//
// A panic in Encode, Decode or Validate is reported as [ErrBadValue], like a returned error.
//
// A Typed may be copied and is safe for concurrent use.
type Typed[T any] struct {
	Shard *Shard
	// Encode and Decode convert values to and from bytes. If one is nil, JSON is used in its place.
	Encode func(T) ([]byte, error)
	Decode func([]byte) (T, error)
	// Validate, if not nil, rejects a value by returning an error. It is called before each write
	// and after each read.
	Validate func(T) error
}

func (t Typed[T]) encode(v T) (b []byte, err error) {
	err = catchPanic(func() (err error) {
		if t.Validate != nil {
			if err := t.Validate(v); err != nil {
				return err
			}
		}
		if t.Encode != nil {
			b, err = t.Encode(v)
		} else {
			b, err = json.Marshal(v)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w: %w", ErrInvalid, ErrBadValue, err)
	}
	return b, nil
}

func (t Typed[T]) decode(b []byte) (v T, err error) {
	err = catchPanic(func() (err error) {
		if t.Decode != nil {
			v, err = t.Decode(b)
		} else {
			err = json.Unmarshal(b, &v)
		}
		if err == nil && t.Validate != nil {
			err = t.Validate(v)
		}
		return err
	})
	if err != nil {
		var zero T
		return zero, fmt.Errorf("%w: %w", ErrBadValue, err)
	}
	return v, nil
}

// catchPanic calls fn and returns its panic as an error. Every node reads the same records, so a
// panic on one bad value would otherwise end all processes of the service, again at each restart.
func catchPanic(fn func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return fn()
}

// Get returns the decoded value of key and its record.
//
// If the record exists but its value cannot be decoded or fails validation, Get returns the record
// and [ErrBadValue]. Other errors are those of [Shard.Get].
func (t Typed[T]) Get(ctx context.Context, key string) (T, Record, error) {
	var zero T
	r, err := t.Shard.Get(ctx, key)
	if err != nil {
		return zero, Record{}, err
	}
	v, err := t.decode(r.Value)
	if err != nil {
		return zero, r, fmt.Errorf("get %q: %w", key, err)
	}
	return v, r, nil
}

// Put encodes v and writes it to key.
//
// If v cannot be encoded or fails validation, nothing is written and the error matches both
// [ErrInvalid] and [ErrBadValue]. Other errors are those of [Shard.Put].
func (t Typed[T]) Put(ctx context.Context, key string, v T, o *PutOptions) (Revision, error) {
	b, err := t.encode(v)
	if err != nil {
		return 0, fmt.Errorf("put %q: %w", key, err)
	}
	return t.Shard.Put(ctx, key, b, o)
}

// CompareAndSwap encodes v and writes it to key if the record was last changed at revision old. See
// [Shard.CompareAndSwap].
func (t Typed[T]) CompareAndSwap(ctx context.Context, key string, old Revision, v T, o *PutOptions) (Revision, error) {
	b, err := t.encode(v)
	if err != nil {
		return 0, fmt.Errorf("compare and swap %q: %w", key, err)
	}
	return t.Shard.CompareAndSwap(ctx, key, old, b, o)
}

// Update replaces the value of key with the result of fn. The argument found tells fn whether the
// record exists. See [Shard.Update].
//
// If the current value cannot be decoded or fails validation, Update returns [ErrBadValue] and
// changes nothing.
func (t Typed[T]) Update(ctx context.Context, key string, fn func(old T, found bool) (T, error)) (Revision, error) {
	return t.Shard.Update(ctx, key, func(old []byte) ([]byte, error) {
		var v T
		var err error
		if old != nil {
			if v, err = t.decode(old); err != nil {
				return nil, err
			}
		}
		if v, err = fn(v, old != nil); err != nil {
			return nil, err
		}
		return t.encode(v)
	})
}

// A TypedEvent is an [Event] with its decoded value. If the value cannot be decoded or fails
// validation, Err says why and matches [ErrBadValue]. Value is zero for every event other than a
// put.
type TypedEvent[T any] struct {
	Event
	Value T
	Err   error
}

// Watch is like [Shard.Watch] but decodes the values. A bad value does not end the watch; it is
// reported in [TypedEvent.Err].
func (t Typed[T]) Watch(ctx context.Context, prefix string, o *WatchOptions) iter.Seq2[TypedEvent[T], error] {
	events := t.Shard.Watch(ctx, prefix, o)
	return func(yield func(TypedEvent[T], error) bool) {
		for e, err := range events {
			if !yield(t.event(e), err) {
				return
			}
		}
	}
}

// event returns e with its decoded value.
func (t Typed[T]) event(e Event) TypedEvent[T] {
	te := TypedEvent[T]{Event: e}
	if e.Type == EventPut {
		te.Value, te.Err = t.decode(e.Record.Value)
	}
	return te
}

// Live is the value of one key, kept up to date in the background. Create it with [Typed.Live]. A
// bad value does not replace the last good one.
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
}

// Live returns the value of key and keeps it up to date until ctx ends or the node stops. The value
// is initial while the key has no record, including after a deletion.
//
// The context is the lifetime of the value, not a timeout for this call. A timeout or a deferred
// cancel freezes the value, and only [Live.Err] reports that.
//
// Live returns once the current record has been read, or with an error of [Shard.List]. It waits
// while the node belongs to no cluster; see [Node.Ready].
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
	go func() {
		for e, err := range t.Shard.Watch(ctx, key, &WatchOptions{Initial: true, Relist: true, exact: true}) {
			switch {
			case err != nil:
				l.fail(err)
				trySend(synced, err)
			case e.Type == EventSynced:
				trySend(synced, nil)
			default:
				l.apply(t.event(e), initial)
			}
		}
	}()
	select {
	case err := <-synced:
		if err != nil {
			return nil, err
		}
		return l, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("live %q: %w", key, context.Cause(ctx))
	}
}

// trySend sends err unless the channel already holds an unreceived value.
func trySend(ch chan<- error, err error) {
	select {
	case ch <- err:
	default:
	}
}

func (l *Live[T]) apply(e TypedEvent[T], initial T) {
	next := &liveState[T]{value: e.Value, revision: e.Record.Mod}
	switch {
	case e.Type == EventDelete:
		next.value, next.revision = initial, 0
	case e.Err != nil:
		was := l.state.Load()
		next.value, next.revision, next.err = was.value, was.revision, e.Err
	}
	l.state.Store(next)
	l.changed.Notify()
}

func (l *Live[T]) fail(err error) {
	was := *l.state.Load()
	was.err = err
	l.state.Store(&was)
	l.changed.Notify()
}

// Load returns the last good value.
func (l *Live[T]) Load() T { return l.state.Load().value }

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
