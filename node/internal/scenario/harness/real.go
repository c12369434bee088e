package harness

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
)

// OpenCluster bootstraps a cluster on loopback sockets and real disks, and waits until it has
// settled.
func OpenCluster(tb testing.TB, count int) []*node.Node {
	tb.Helper()
	ctx := context.Background()
	var nodes []*node.Node
	var join []string
	for i := range count {
		n, err := node.Open(ctx, node.Config{
			Name:      "bench-" + strconv.Itoa(i),
			Dir:       tb.TempDir(),
			Bind:      "127.0.0.1:0",
			Join:      join,
			Bootstrap: count,
			Shards:    4,
			Replicas:  count,
			Logger:    hclog.NewNullLogger(),
		})
		if err != nil {
			tb.Fatalf("open node %d: %v", i, err)
		}
		tb.Cleanup(func() {
			if err := n.Close(); err != nil {
				tb.Errorf("close: %v", err)
			}
		})
		join = append(join, n.Addr())
		nodes = append(nodes, n)
	}
	for _, n := range nodes {
		if err := n.Ready(ctx); err != nil {
			tb.Fatalf("ready: %v", err)
		}
	}
	for began := time.Now(); time.Since(began) < 3*time.Second; time.Sleep(50 * time.Millisecond) { // shards move to their preferred owners first
		for _, n := range nodes {
			if !Inspect(n).Settled() {
				began = time.Now()
			}
		}
	}
	return nodes
}

// RealConfig returns the Config of a single node with a real directory and a loopback socket.
func RealConfig(dir string) node.Config {
	return node.Config{Name: "n", Dir: dir, Bind: "127.0.0.1:0", Bootstrap: 1, Shards: 1, ElectionTimeout: 300 * time.Millisecond, Logger: hclog.NewNullLogger()}
}

// MustOpen opens a node that is closed when the test ends.
func MustOpen(t *testing.T, c node.Config) *node.Node {
	t.Helper()
	n, err := node.Open(t.Context(), c)
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	t.Cleanup(func() { MustClose(t, n) })
	return n
}

// MustClose closes a node and reports an error to the test.
func MustClose(t *testing.T, n *node.Node) {
	t.Helper()
	if err := n.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
}
