//go:build integration

package admin_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/task"
)

// A listing waits for no more round trips with ten times as many items and shards.
func TestListings_RoundTrips(t *testing.T) {
	for name, tt := range map[string]struct {
		request string
		add     func(ctx context.Context, n *node.Node, name string)
	}{
		"Schedules": {"GET v1/schedules", func(ctx context.Context, n *node.Node, name string) {
			o := &cron.Options{Start: time.Now()}
			go cron.Run(ctx, n, name, cron.Every(24*time.Hour), o, func(context.Context, cron.Job) error { return nil }) // stops with the test
		}},
		"Services": {"GET v1/services", func(ctx context.Context, n *node.Node, name string) {
			go discovery.Register(ctx, n, discovery.Service{Name: name, Addr: "host:80"}, nil) // stops with the test
		}},
		"Tasks": {"GET v1/tasks?set=set", func(ctx context.Context, n *node.Node, name string) {
			must(0, must(task.Open[int](ctx, n, "set", nil)).Put(ctx, name, 1))
		}},
		"KeyInTaskSets": {"GET ui/locate?key=key", func(ctx context.Context, n *node.Node, name string) {
			must(0, must(task.Open[int](ctx, n, name, nil)).Put(ctx, "key", 1))
		}},
		"KeyInKinds": {"GET ui/locate?key=key", func(ctx context.Context, n *node.Node, name string) {
			kind := must(entity.Open[int](ctx, n, name, nil))
			set := entity.Define(kind, "set", func(_ context.Context, e *entity.Entity[int], value int) (int, error) {
				e.State = value
				return value, nil
			})
			go kind.Serve(ctx) // stops with the test
			must(set.Call(ctx, "key", 1))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			harness.WantGrowth(t, "round trips", 4, 40, 1.5, func(t *testing.T, items int) float64 {
				c := nodetest.New(t, 1, &nodetest.Options{Shards: items / 2})
				client := harness.AddClient(c)
				for i := range items {
					tt.add(t.Context(), c.Node(0), fmt.Sprint("item-", i))
				}
				time.Sleep(70 * time.Second) // A sole caller of cron.Run waits a minute for a second clock.
				s := serve(t, c.Node(client), tokens())
				return harness.RoundTrips(c, client, func() {
					r := s.request(rootToken, tt.request, "")
					for i := range items {
						if r.status != http.StatusOK || !strings.Contains(r.body, fmt.Sprint("item-", i)) {
							t.Fatalf("got %d and %.500s, want item %d", r.status, r.body, i)
						}
					}
				})
			})
		})
	}
}
