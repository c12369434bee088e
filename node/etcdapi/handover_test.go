package etcdapi_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/oarlock/oarlock/node"
)

// Renewals are answered while a handover waits for a callback, even if many leases share a stream.
// A lease that nobody renews still expires.
func TestLease_SlowHandover(t *testing.T) {
	const leases = 60
	for name, test := range map[string]struct {
		handOver     func(*node.Node, context.Context) error
		renewAtOwner bool
	}{
		"Shutdown":     {handOver: (*node.Node).Shutdown},
		"RenewAtOwner": {handOver: (*node.Node).HandOver, renewAtOwner: true},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, nil, func(t *testing.T, c *cluster) {
				ctx, owner, client := t.Context(), c.Node(c.owner), c.client
				if test.renewAtOwner {
					client = c.clients[c.owner]
				}
				go owner.Own(ctx, nil, func(ctx context.Context, _ node.Ownership) error { // Stops with the test.
					<-ctx.Done()
					time.Sleep(8 * time.Second)
					return nil
				})
				var ended atomic.Int64
				for i := range leases {
					lease := must(client.Grant(ctx, 5)).ID
					must(client.Put(ctx, fmt.Sprint("renewed/", i), "", clientv3.WithLease(lease)))
					renewals := must(client.KeepAlive(ctx, lease))
					go func() { // Stops with the test.
						for open := true; open; {
							_, open = <-renewals
						}
						ended.Add(1)
					}()
				}
				fill(t, client, 1, clientv3.WithLease(must(client.Grant(ctx, 5)).ID))

				must(0, test.handOver(owner, ctx))
				wantCount(t, client, "k/", 0)
				time.Sleep(8 * time.Second)
				wantCount(t, client, "renewed/", leases)
				if got := ended.Load(); got != 0 {
					t.Errorf("the client has given up %d leases, want none", got)
				}
			})
		})
	}
}
