package grpcresolver

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/resolver"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/discovery"
)

// Scheme is the scheme of the targets that NewBuilder resolves.
const Scheme = "oarlock"

// firstListTimeout is how long calls wait for the first list before they fail with the reason.
const firstListTimeout = 10 * time.Second

// freshListTimeout is how long calls wait for a current list if the target has an earlier one.
// Using the earlier list at once would send calls to instances that were delisted meanwhile.
const freshListTimeout = 500 * time.Millisecond

// NewBuilder returns a resolver for grpc.WithResolvers that looks services up through n. If the
// target is invalid, or no quorum answers the first lookup within 10 s, calls fail with
// codes.Unavailable and the reason, unless they use grpc.WaitForReady. The lookup goes on until the
// connection closes. NewBuilder panics if n is nil.
func NewBuilder(n *node.Node) resolver.Builder {
	if n == nil {
		panic("grpcresolver: NewBuilder needs a node")
	}
	return &builder{node: n}
}

type builder struct {
	node *node.Node
	// last maps each target to its latest []discovery.Instance. It outlives the watchers, because
	// gRPC closes the resolver of an idle connection and builds another at the next call.
	last sync.Map
}

func (*builder) Scheme() string { return Scheme }

func (b *builder) Build(target resolver.Target, conn resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	tags, err := parseTags(target.URL)
	if err != nil {
		return nil, fmt.Errorf("%w: target = %q: %w", node.ErrInvalid, target.URL.String(), err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	w := &watcher{builder: b, conn: conn, target: target.URL.String(), name: target.Endpoint(), tags: tags, cancel: cancel}
	w.wg.Go(func() { w.run(ctx) }) // stops at Close, which waits for it, or with the node
	return w, nil
}

// A watcher passes the changes of one service on to one gRPC connection.
type watcher struct {
	*builder
	target string
	conn   resolver.ClientConn
	name   string
	tags   map[string]string
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// ResolveNow does nothing, because every change is sent as it happens.
func (*watcher) ResolveNow(resolver.ResolveNowOptions) {}

func (w *watcher) Close() {
	w.cancel()
	w.wg.Wait()
}

func (w *watcher) run(ctx context.Context) {
	list := w.open(ctx)
	if list == nil {
		return
	}
	defer list.Close()
	for {
		changed := list.Changed()
		err := list.Err()
		instances := list.Instances()
		w.last.Store(w.target, instances)
		_ = w.conn.UpdateState(stateOf(instances)) // It fails for an empty list; a change will follow.
		if err != nil && !errors.Is(err, node.ErrNoQuorum) || errors.Is(err, node.ErrClosed) {
			w.conn.ReportError(err) // gRPC keeps using the last addresses.
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// open waits for the first list. It returns nil if ctx has ended or the error is permanent.
func (w *watcher) open(ctx context.Context) *discovery.List {
	stored, _ := w.last.Load(w.target)
	earlier, _ := stored.([]discovery.Instance)
	for {
		timeout := firstListTimeout
		if len(earlier) > 0 {
			timeout = freshListTimeout
		}
		attempt, cancel := context.WithTimeout(ctx, timeout)
		list, err := discovery.Watch(attempt, w.node, w.name, &discovery.WatchOptions{Tags: w.tags})
		cancel()
		if err == nil || ctx.Err() != nil {
			return list
		}
		if len(earlier) > 0 {
			_ = w.conn.UpdateState(stateOf(earlier)) // After an error, only a new list can help.
			earlier = nil
		} else {
			w.conn.ReportError(err)
		}
		if !errors.Is(err, context.DeadlineExceeded) {
			return nil
		}
	}
}

func stateOf(instances []discovery.Instance) (state resolver.State) {
	for _, instance := range instances {
		address := resolver.Address{Addr: instance.Addr}
		state.Addresses = append(state.Addresses, address) // for policies that predate endpoints
		state.Endpoints = append(state.Endpoints, resolver.Endpoint{Addresses: []resolver.Address{address}})
	}
	return state
}

// parseTags checks the form of a target and returns its tags.
func parseTags(target url.URL) (map[string]string, error) {
	query, err := url.ParseQuery(target.RawQuery)
	pairs := query["tag"]
	delete(query, "tag")
	if err != nil || target.Host != "" || len(query) > 0 {
		return nil, errors.New("give oarlock:///name, optionally with ?tag=key=value")
	}
	tags := map[string]string{}
	for _, pair := range pairs {
		key, value, ok := strings.Cut(pair, "=")
		if _, repeated := tags[key]; !ok || repeated {
			return nil, errors.New("give each tag as key=value, and each key once")
		}
		tags[key] = value
	}
	return tags, nil
}
