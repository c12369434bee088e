//go:build integration

package sick_test

import (
	"context"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// holderReturnsAfter counts from the first claim after an outage, like the extension of 4 s. The rest of the
// extension is for the holder's retries. A timer must measure this time, because a shutdown takes longer
// while another shard is still electing its leader.
const holderReturnsAfter = 3300 * ms

// The voters restart less than a TTL before the outage ends, so the first owner leaves before it has recalled
// the session. Its successor must find the extension by itself.
func TestOutage_OwnerLeavesBeforeRecall(t *testing.T) {
	for name, leave := range map[string]func(c *nodetest.Cluster, owner int){
		"HandOver": func(c *nodetest.Cluster, owner int) { c.Shutdown(owner) },
		"Crash":    (*nodetest.Cluster).Kill,
	} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 4, &nodetest.Options{Shards: 1, NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
				_, err := c.Node(3).ShardAt(1).RunOnce(t.Context(), "job", nil, func(context.Context, *node.Run) ([]byte, error) {
					for i := range 3 {
						c.Kill(i)
						c.Reject(i, (i+1)%3)
						c.Reject(i, 3)
					}
					return []byte("first"), nil
				})
				harness.WantErr(t, "run during the outage", err, node.ErrUnknown)
				for i := range 3 {
					c.Restart(i)
				}
				time.Sleep(3100 * ms)
				for i := range 3 {
					c.HealLink(i, (i+1)%3)
				}
				owner := c.AwaitOwner(1)
				defer time.AfterFunc(holderReturnsAfter, c.Heal).Stop()
				time.Sleep(100 * ms)
				leave(c, owner)
				got, err := c.Node((owner+1)%3).ShardAt(1).RunOnce(harness.Within(t, time.Minute), "job", nil, harness.JobResult("second"))
				if string(got) != "first" {
					t.Errorf("got %q and %v, want the result of the first run", got, err)
				}
			})
		})
	}
}
