package node

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/transport/memnet"
)

// A node with Bootstrap 1 and an empty disk rejoins its cluster even if each DNS lookup takes more
// than 5 s.
func TestBootstrap_AloneWithSlowNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Options{Delay: time.Millisecond})
		var slow atomic.Bool
		open := func(i, bootstrap int) *Node {
			e := newMachine(t, net).env()
			e.Lookup = func(ctx context.Context, _ string) ([]string, error) {
				if slow.Load() {
					select {
					case <-time.After(6 * time.Second):
					case <-ctx.Done():
						return nil, ctx.Err()
					}
				}
				return []string{"127.0.0.1", "127.0.0.2"}, nil
			}
			n, err := Open(env.With(t.Context(), e), Config{Name: memAddr(i), Dir: "/data", Bind: memAddr(i), Bootstrap: bootstrap, Join: []string{"app:7400"}, Shards: 1, Logger: hclog.NewNullLogger()})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { mustClose(t, n) })
			return n
		}
		first, other := open(0, 1), open(1, 0)
		awaitReady(t, first, other)
		slow.Store(true)
		mustClose(t, first)
		again := open(0, 1)
		time.Sleep(time.Minute)
		if got, want := again.Status().Cluster, other.Status().Cluster; got != want {
			t.Errorf("it belongs to cluster %q, want %q", got, want)
		}
	})
}
