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

// NewBuilder returns a resolver for grpc.WithResolvers that looks services up through n. If the
// target is invalid, or no quorum answers the first lookup within 10 s, calls fail with
// codes.Unavailable and the reason. NewBuilder panics if n is nil.
func NewBuilder(n *node.Node) resolver.Builder {
	if n == nil {
		panic("grpcresolver: NewBuilder needs a node")
	}
	return builder{n}
}

type builder struct{ node *node.Node }

func (builder) Scheme() string { return Scheme }

func (b builder) Build(target resolver.Target, conn resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	tags, err := parseTags(target.URL)
	if err != nil {
		return nil, fmt.Errorf("%w: target = %q: %w", node.ErrInvalid, target.URL.String(), err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	w := &watcher{node: b.node, conn: conn, name: target.Endpoint(), tags: tags, cancel: cancel}
	w.wg.Go(func() { w.run(ctx) }) // stops at Close, which waits for it, or with the node
	return w, nil
}

// A watcher passes the changes of one service on to one gRPC connection.
type watcher struct {
	node   *node.Node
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
		_ = w.conn.UpdateState(stateOf(list.Instances())) // It fails for an empty list; a change will follow.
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
	for {
		attempt, cancel := context.WithTimeout(ctx, firstListTimeout)
		list, err := discovery.Watch(attempt, w.node, w.name, &discovery.WatchOptions{Tags: w.tags})
		cancel()
		if err == nil || ctx.Err() != nil {
			return list
		}
		w.conn.ReportError(err)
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
