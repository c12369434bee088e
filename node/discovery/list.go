package discovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// staleAfter is how long a List may hear nothing before Err says so. A watch that reaches the
// shard's owner reports progress every 5 s.
const staleAfter = 15 * time.Second

// WatchOptions are the options of Watch. Nil means the defaults.
type WatchOptions struct {
	// Tags restricts the list to instances that have all of these tags, with these values.
	Tags map[string]string
}

// A List is the instances of one service, kept up to date in the background. Without a quorum it
// keeps its last contents. Its methods use no network and are safe for concurrent use.
type List struct {
	node *node.Node
	name string
	zone string // of the watching node
	stop context.CancelCauseFunc
	done chan struct{} // closed when the updates have ended

	mu      sync.Mutex // guards the fields below and the table's endpoints
	table   *table
	pool    *pool // what Pick chooses from; nil after a change
	changed chan struct{}
	heard   time.Time // when the last event came
	err     error     // why the updates ended
}

// Watch returns the live list of a service's instances. A service that nobody has registered has
// an empty list. Watch waits until it has read the current instances, which needs a quorum. ctx
// bounds only that wait: the list is updated until Close is called or the node stops.
//
// The errors are node.ErrNoQuorum together with the cause of ctx, node.ErrInvalid and
// node.ErrClosed.
func Watch(ctx context.Context, n *node.Node, name string, opts *WatchOptions) (*List, error) {
	tags := cmp.Or(opts, &WatchOptions{}).Tags
	err := errors.Join(validateNode(n), validateName("name", name), validateTags("WatchOptions.Tags", tags))
	if err != nil {
		return nil, fmt.Errorf("watch service %s: %w", quote(name), err)
	}
	lifetime, stop := context.WithCancelCause(base.InBackground(context.WithoutCancel(ctx)))
	l := &List{
		node:    n,
		name:    name,
		zone:    zoneOf(n),
		stop:    stop,
		done:    make(chan struct{}),
		table:   newTable(maps.Clone(tags)),
		changed: make(chan struct{}),
	}
	synced := make(chan struct{})
	go func() { // stops at Close, which waits for it, or with the node
		defer close(l.done)
		l.end(l.follow(lifetime, n.Shard(name), sync.OnceFunc(func() { close(synced) })))
	}()

	select {
	case <-synced:
		return l, nil
	case <-l.done:
		err = l.Err()
	case <-ctx.Done():
		err = fmt.Errorf("watch service %q: %w: %w", name, base.NotDone(ctx), syncx.Cause(ctx))
	}
	l.Close()
	return nil, err
}

// Instances returns the current instances, sorted by address. The slice is the caller's.
func (l *List) Instances() []Instance {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.table.instances()
}

// Changed returns a channel that is closed at the next change of the instances, or when the
// updates have ended. To miss no change, call Changed, then Instances, and then wait.
func (l *List) Changed() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.changed
}

// Err returns nil while the list is being updated. It returns node.ErrNoQuorum while the list may
// be stale, because nothing was heard from the cluster for 15 s. Any other error is final: it is
// node.ErrClosed after Close or when the node has stopped. The last instances remain usable.
func (l *List) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if silence := time.Since(l.heard); l.err == nil && silence > bridge.Allow(l.node, staleAfter) {
		return fmt.Errorf("watch service %q: %w for %v", l.name, node.ErrNoQuorum, silence.Round(time.Second))
	}
	return l.err
}

// Close ends the updates and waits for the list's goroutine. It is idempotent.
func (l *List) Close() {
	l.stop(node.ErrClosed)
	<-l.done
}

// follow applies the shard's changes until ctx ends or the node stops.
func (l *List) follow(ctx context.Context, shard *node.Shard, synced func()) error {
	opts := &node.WatchOptions{Initial: true, Relist: true, Progress: true}
	for {
		next := time.Now().Add(retryInterval)
		for event, err := range shard.Watch(ctx, servicePrefix(l.name), opts) {
			switch {
			case (errors.Is(err, node.ErrNoQuorum) || errors.Is(err, node.ErrOverloaded)) && !permanent(err):
				// This happens only before the first event, so the table is still empty.
			case err != nil:
				return cmp.Or(context.Cause(ctx), err)
			default:
				l.apply(event)
				if event.Type == node.EventSynced {
					synced()
				}
			}
		}
		if !sleepUntil(ctx, next) {
			return context.Cause(ctx)
		}
	}
}

// apply takes effect at once, also during a relist. A relist sends its puts before its deletes, so
// an instance that was listed throughout never disappears.
func (l *List) apply(event node.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.heard = time.Now()
	var changed bool
	switch event.Type {
	case node.EventPut:
		changed = l.table.put(event.Record)
	case node.EventDelete:
		changed = l.table.delete(event.Record.Key)
	default:
		return
	}
	l.pool = nil
	if changed {
		close(l.changed)
		l.changed = make(chan struct{})
	}
}

func (l *List) end(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = fmt.Errorf("watch service %q: %w", l.name, err)
	close(l.changed)
}
