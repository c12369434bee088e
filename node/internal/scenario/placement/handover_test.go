//go:build integration

package placement_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/pool"
)

// After HandOver a node is unready and still serves every kind of call. Its work has moved to the
// nodes that stay, if there are any.
func TestNode_HandOver(t *testing.T) {
	for name, tt := range map[string]struct {
		nodes    int
		stopping []int
	}{
		"OneOfThree": {3, []int{0}},
		"Single":     {1, []int{0}},
		"All":        {3, []int{0, 1, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			runFleet(t, fleetOptions{nodes: tt.nodes}, func(t *testing.T, f *fleet) {
				where := call.Method[int, string]{Name: "where"}
				targets := map[*node.Node][]call.Target{}
				touch := map[*node.Node][]*entity.Operation[int, int]{}
				for _, n := range f.Nodes() {
					p, err := pool.Open(t.Context(), n, "p", 8)
					if err != nil {
						t.Fatal(err)
					}
					defer p.Close()
					touch[n] = append(touch[n], serveEntities(t, n, "sharded", nil), serveEntities(t, n, "pooled", p))
					targets[n] = []call.Target{n, p}
					for _, target := range targets[n] {
						_, err := where.Handle(target, func(context.Context, string, int) (string, error) { return n.Name(), nil })
						harness.WantErr(t, "handle", err, nil)
					}
				}
				time.Sleep(5 * time.Second)

				began := time.Now()
				harness.Concurrently(len(tt.stopping), func(i int) {
					n := f.Node(i)
					f.handOver(i)
					time.Sleep(time.Duration(i) * 500 * time.Millisecond) // Other nodes reach Shutdown first.
					harness.WantStatus(t, "after HandOver", n, "/readyz", http.StatusServiceUnavailable)
					for k := range 16 {
						key := fmt.Sprint(i, k)
						got, err := where.Call(t.Context(), targets[n][k%2], key, 0)
						if othersStay := len(tt.stopping) < tt.nodes; err != nil || othersStay && got == n.Name() {
							t.Errorf("call %q: got %q, %v, want an answer from a node that stays, if any", key, got, err)
						}
						_, err = touch[n][k%2].Call(t.Context(), key, 1)
						harness.WantErr(t, "call an entity", err, nil)
						_, err = n.Shard(key).RunOnce(t.Context(), key, nil, func(context.Context, *node.Run) ([]byte, error) { return nil, nil })
						harness.WantErr(t, "run a job", err, nil)
					}
					harness.WantErr(t, "unlock", harness.MustLock(t, n.ShardAt(1), n.Name()).Unlock(t.Context()), nil)
					f.stop(i)
				})
				if took := time.Since(began); took > 5*time.Second {
					t.Errorf("the stop took %v, want at most 5s", took)
				}
				f.wantNoWarnings()
			})
		})
	}
}

// serveEntities serves a kind of counters until the test ends, and returns the operation that adds.
func serveEntities(t *testing.T, n *node.Node, name string, p *pool.Pool) *entity.Operation[int, int] {
	kind, err := entity.Open[int](t.Context(), n, name, &entity.Options{Pool: p})
	if err != nil {
		t.Fatal(err)
	}
	add := entity.Define(kind, "add", func(_ context.Context, e *entity.Entity[int], delta int) (int, error) {
		e.State += delta
		return e.State, nil
	})
	var server sync.WaitGroup
	server.Go(func() { _ = kind.Serve(t.Context()) }) // Stops with the test or the node.
	t.Cleanup(server.Wait)
	return add
}

// HandOver waits for the callback of Lead, and frees the leadership.
func TestNode_HandOver_Lead(t *testing.T) {
	runFleet(t, fleetOptions{nodes: 1}, func(t *testing.T, f *fleet) {
		s, causes := f.Node(0).ShardAt(1), make(chan error, 1)
		var leader sync.WaitGroup
		defer leader.Wait()
		leader.Go(func() { // Stops at HandOver.
			err := s.Lead(harness.Within(t, time.Minute), "l", func(ctx context.Context, _ *node.Leadership) error {
				<-ctx.Done()
				time.Sleep(time.Second)
				causes <- context.Cause(ctx)
				return ctx.Err()
			})
			harness.WantErr(t, "Lead", err, node.ErrClosed)
		})
		time.Sleep(time.Second)
		f.handOver(0)
		if len(causes) == 0 {
			t.Error("HandOver returned before the callback")
		}
		harness.WantErr(t, "the cause", <-causes, node.ErrHandedOver)
		_, err := s.Campaign(harness.Within(t, time.Second), "l", nil)
		harness.WantErr(t, "the next campaign", err, nil)
	})
}

// A stopping node that has to take a shard back runs the shard's callback.
func TestNode_HandOver_LastResort(t *testing.T) {
	runFleet(t, fleetOptions{nodes: 3}, func(t *testing.T, f *fleet) {
		running := harness.NewOwnCounter()
		for i := range 3 {
			defer running.Own(t, f.Cluster, i, 0)()
		}
		f.handOver(0, 1)
		time.Sleep(5 * time.Second)
		if got := running.Counts(3); got[2] != f.shards {
			t.Errorf("got callbacks %v, want all on the node that stays", got)
		}
		f.Kill(2)
		time.Sleep(10 * time.Second)
		if got := running.Counts(3); got[0]+got[1] != f.shards {
			t.Errorf("got callbacks %v, want all on the stopping nodes", got)
		}
	})
}

// HandOver also moves a shard whose replicas are all on stopping nodes, even if that takes much of
// its time.
func TestNode_HandOver_AllReplicas(t *testing.T) {
	runFleet(t, fleetOptions{nodes: 5}, func(t *testing.T, f *fleet) {
		with, without := f.splitByReplica()
		for _, i := range without {
			f.Disk(i).Stall()
			time.AfterFunc(3*time.Second, f.Disk(i).Resume)
		}
		harness.Concurrently(len(with), func(k int) {
			harness.WantErr(t, "hand over", f.Node(with[k]).HandOver(harness.Within(t, 10*time.Second)), nil)
		})
		if owner := f.AwaitOwner(1); slices.Contains(with, owner) {
			t.Errorf("got owner %d, want none of the stopping nodes %v", owner, with)
		}
	})
}
