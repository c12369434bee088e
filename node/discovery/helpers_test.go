package discovery_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/nodetest"
)

// withCluster runs f in virtual time with a cluster of the given size.
func withCluster(t *testing.T, size int, o *nodetest.Options, f func(*testing.T, *nodetest.Cluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, size, o)
		c.AwaitReady()
		f(t, c)
	})
}

func orders(addr string) discovery.Service { return discovery.Service{Name: "orders", Addr: addr} }

// A running is a call of Register in the background.
type running struct {
	cancel context.CancelFunc
	wait   func() error // waits for Register's result
}

func (r running) stop() error {
	r.cancel()
	return r.wait()
}

func register(t *testing.T, n *node.Node, s discovery.Service, o *discovery.RegisterOptions) running {
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() { result <- discovery.Register(ctx, n, s, o) }()
	r := running{cancel, sync.OnceValue(func() error { return <-result })}
	t.Cleanup(func() { r.stop() })
	return r
}

func watch(t *testing.T, n *node.Node, o *discovery.WatchOptions) *discovery.List {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel() // This must not end the updates.
	l, err := discovery.Watch(ctx, n, "orders", o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	return l
}

// listOf registers the addresses on n and returns a list that has them all.
func listOf(t *testing.T, n *node.Node, sorted ...string) *discovery.List {
	t.Helper()
	for _, addr := range sorted {
		register(t, n, orders(addr), nil)
	}
	l := watch(t, n, nil)
	await(t, l, sorted...)
	return l
}

func addrs(instances []discovery.Instance) (addrs []string) {
	for _, i := range instances {
		addrs = append(addrs, i.Addr)
	}
	return addrs
}

// await waits until the list has exactly these addresses, and returns how long that took.
func await(t *testing.T, l *discovery.List, want ...string) time.Duration {
	t.Helper()
	start, limit := time.Now(), time.After(time.Minute)
	for {
		changed := l.Changed()
		got := addrs(l.Instances())
		if slices.Equal(got, want) {
			return time.Since(start)
		}
		if err := l.Err(); errors.Is(err, node.ErrClosed) {
			t.Fatalf("got instances %q and %v, want %q", got, err, want)
		}
		select {
		case <-changed:
		case <-limit:
			t.Fatalf("got instances %q, want %q", got, want)
		}
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// stored returns the number of registrations of "orders", and the number of writes to their shard.
func stored(t *testing.T, n *node.Node) (count int, writes node.Revision) {
	t.Helper()
	listing, err := n.Shard("orders").List(t.Context(), "oarlock/discovery/orders/", nil)
	if err != nil {
		t.Fatal(err)
	}
	for range listing.All() {
		count++
	}
	return count, listing.Revision - baseRevision(t, n)
}

// baseRevision returns the revision with which the shard of "orders" began.
func baseRevision(t *testing.T, n *node.Node) node.Revision {
	t.Helper()
	first, err := n.Shard("orders").Base(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return node.Revision(first)
}

func wantInvalid(t *testing.T, err error, field string) {
	t.Helper()
	if !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), field) {
		t.Errorf("got %v, want ErrInvalid that names %s", err, field)
	}
}
