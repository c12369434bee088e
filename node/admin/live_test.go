package admin_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A put reports a value that a Live refuses, and waits for no Live of another record.
func TestClient_Put_LiveError(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{Shards: 2, NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		s := serve(t, c.Node(1), tokens())
		want := func(shard int, key, value, refusal string, limit time.Duration) {
			t.Helper()
			began := time.Now()
			got := string(must(s.Put(t.Context(), admin.Where{Shard: shard}, key, []byte(value), nil)).LiveError)
			if (got == "") != (refusal == "") || !strings.Contains(got, refusal) || time.Since(began) > limit {
				t.Errorf("%s=%s in shard %d: got %q after %v, want %q within %v", key, value, shard, got, time.Since(began), refusal, limit)
			}
		}
		const prompt = 200 * time.Millisecond
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		hangsAt99 := func(price int) error {
			if price == 99 {
				<-ctx.Done()
			}
			return nil
		}
		must(node.Typed[int]{Shard: c.Node(1).ShardAt(1), Validate: hangsAt99}.Live(ctx, "price", 10))
		must(node.Typed[float64]{Shard: c.Node(1).ShardAt(1)}.Live(ctx, "price", 10))
		want(1, "price", "30.0", "cannot unmarshal", prompt)
		want(1, "price", "null", "cannot be null", prompt)
		want(2, "price", "x", "", prompt)
		want(1, "prices", "x", "", prompt)
		want(1, "price", "25", "", prompt)
		want(1, "price", "99", "", time.Second+prompt)
		cancel()
		time.Sleep(time.Second)
		want(1, "price", "x", "", prompt)
	})
}

// The dashboard explains raised timeouts in plain words, while the JSON field has the cause's name.
func TestDashboard_RaisedTimeouts(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		s := serve(t, c.Node(0), tokens())
		for i := range c.Len() {
			c.Disk(i).Slow(250 * time.Millisecond)
		}
		c.Await("raised timeouts", func() bool {
			_, _ = c.Node(0).Shard("k").Put(t.Context(), "k", nil, nil) // Only a sync shows the delay.
			return c.Node(0).Status().Failover.Cause == "slow_disk"
		})
		s.want("GET ui/overview", "", 200, "timeouts are raised because of slow disks")
		s.want("GET v1/status", "", 200, `"slow_disk"`)
	})
}

// The dashboard counts the system shard apart, while the JSON field includes it.
func TestDashboard_OwnedShards(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		s := serve(t, c.Node(0), tokens())
		s.want("GET ui/overview", "", 200, "owns 2 ")
		s.want("GET ui/nodes", "", 200, ">2<small>and the system shard")
		if m := must(s.Members(t.Context()))[0]; m.Owned != 3 || !m.OwnsSystemShard {
			t.Errorf("got %+v, want 3 owned shards with the system shard", m)
		}
	})
}
