package metrics

import (
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The metrics count an invalid Live value and name an unfit peer for as long as the faults last.
func TestCollector_Problems(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		const key = "rate\xff"
		scrape, s := collect(t, c.Node(0)), c.Node(0).ShardAt(1)
		must(node.Typed[int]{Shard: s}.Live(t.Context(), key, 50))
		harness.MustPut(t, s, key, "6O")
		c.Disk(2).Low(true)
		time.Sleep(30 * time.Second)
		faults := series{"live_value_invalid{1}": 1, "member_unfit{node-2,full_disk}": 1}
		scrape().want(t, faults)

		c.Disk(2).Low(false)
		time.Sleep(90 * time.Second)
		harness.MustPut(t, s, key, "60")
		time.Sleep(time.Second)
		got := scrape()
		for name := range faults {
			if _, ok := got["oarlock_"+name]; ok {
				t.Errorf("got %s after the repair", name)
			}
		}
		got.want(t, series{"certificate_problem{}": 0})
	})
}

// The metrics show a replica that its owner cannot reach, and shards that depend on a zone.
func TestCollector_Replicas(t *testing.T) {
	o := &nodetest.Options{Config: func(i int, c *node.Config) { c.Zone = "aab"[i : i+1] }}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled()
		owner := slices.IndexFunc(c.Nodes(), func(n *node.Node) bool { return n.Status().Shards[0].Owned })
		victim, third := (owner+1)%3, (owner+2)%3
		c.PinOwner(1, owner)
		c.Drop(owner, victim)
		time.Sleep(5 * time.Second)
		collect(t, c.Node(third))().want(t, series{
			"member_lagging_replicas{" + c.Node(victim).Name() + "}": 2, "shards_degraded{}": 2, "failure_tolerance{}": 0,
			"replication_factor{}": 3, "zones{}": 2, "shards_with_majority_zone{}": 2,
		})
	})
}

// The time of the last check for damage is 0 until there has been one.
func TestCollector_LastVerified(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		scrape := collect(t, c.Node(0))
		scrape().want(t, series{"last_verified_timestamp_seconds{}": 0, "source_up{verify}": 1})
		report, err := c.Node(0).Verify(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		scrape().want(t, series{"last_verified_timestamp_seconds{}": float64(report.Ended.Unix())})
	})
}
