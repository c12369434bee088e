package metrics

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/crdt"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A node reports its own copy of a value, until that is closed.
func TestCollector_CRDTs(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		var set *crdt.Set
		for i := range 2 {
			set, _ = crdt.NewSet(c.Node(i), "s", time.Hour, &crdt.Options{MaxKeys: 1})
			set.Add("a")
			set.Add("b")
		}
		time.Sleep(time.Second)
		collect(t, c.Node(1))().want(t, series{
			"crdt_keys{set,s}": 1, "crdt_entries{set,s}": 2, "crdt_usage_ratio{set,s}": 1, "crdt_refused_total{set,s}": 1,
			"crdt_peers{set,s,reachable}": 1, "crdt_peers{set,s,unreachable}": 0,
		})
		c.Reject(1, 0)
		set.Remove("a")
		time.Sleep(6 * time.Second)
		collect(t, c.Node(1))().want(t, series{"crdt_keys{set,s}": 0, "crdt_peers{set,s,reachable}": 0, "crdt_peers{set,s,unreachable}": 1})
		c.Heal()
		set.Close()
		if crdt.StatsOf(c.Node(1)) != nil {
			t.Error("a closed value is still reported")
		}
	})
}
