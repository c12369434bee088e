package discovery_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A loss of quorum that outlasts every session does not change the list, neither during the outage
// nor while the instances register again. Err reports the outage.
func TestList_KeptWithoutQuorum(t *testing.T) {
	withCluster(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		for i, addr := range []string{"a:80", "b:80", "c:80"} {
			register(t, c.Node(i), orders(addr), &discovery.RegisterOptions{TTL: 15 * time.Second})
		}
		l := watch(t, c.Node(0), nil)
		await(t, l, "a:80", "b:80", "c:80")
		time.Sleep(20 * time.Second)
		if err := l.Err(); err != nil {
			t.Errorf("idle list: got %v, want no error", err)
		}

		changed := l.Changed()
		c.Partition([]int{0}, []int{1}, []int{2})
		time.Sleep(20 * time.Second)
		if err := l.Err(); !errors.Is(err, node.ErrNoQuorum) {
			t.Errorf("partitioned list: got %v, want ErrNoQuorum", err)
		}
		if _, _, err := l.Pick(); err != nil {
			t.Error(err)
		}
		c.Heal()
		time.Sleep(25 * time.Second)
		if isClosed(changed) || l.Err() != nil {
			t.Errorf("the list changed or is stale: %q, %v", addrs(l.Instances()), l.Err())
		}
		if count, revision := stored(t, c.Node(0)); count != 3 || revision <= 3 {
			t.Errorf("got %d records at revision %d, want 3 new ones", count, revision)
		}
	})
}

// Watch gives up with its context, and otherwise waits for a quorum beyond RequestTimeout.
func TestWatch_WaitsForQuorum(t *testing.T) {
	withCluster(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		register(t, c.Node(1), orders("a:80"), nil)
		await(t, watch(t, c.Node(1), nil), "a:80")
		c.Isolate(0)
		time.Sleep(2 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := discovery.Watch(ctx, c.Node(0), "orders", nil)
		if !errors.Is(err, node.ErrNoQuorum) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want ErrNoQuorum and DeadlineExceeded", err)
		}
		time.AfterFunc(15*time.Second, c.Heal)
		if got := watch(t, c.Node(0), nil).Instances(); len(got) != 1 {
			t.Errorf("got %v, want one instance", got)
		}
	})
}

// A list shows only instances with its tags, ignores malformed records, and reads the stored format
// with fields that a later release may add.
func TestList_FilterAndRecords(t *testing.T) {
	withCluster(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		l := watch(t, n, &discovery.WatchOptions{Tags: map[string]string{"v": "2"}})
		put := func(key, value string) {
			if _, err := n.Shard("orders").Put(t.Context(), "oarlock/discovery/orders/"+key, []byte(value), nil); err != nil {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		changed := l.Changed()
		put("1", `{"name":"orders","addr":"a:80","tags":{"v":"1"},"weight":1}`)
		put("2", `{"name":"orders","addr":"b:80","weight":1}`)
		put("3", `{"name":"orders","addr":"no port","tags":{"v":"2"}}`)
		put("4", `{"name":"other","addr":"c:80","tags":{"v":"2"}}`)
		put("5", `not JSON`)
		if isClosed(changed) {
			t.Errorf("hidden records changed the list to %v", l.Instances())
		}
		put("6", `{"name":"orders","addr":"d:80","tags":{"v":"2"},"weight":-1,"later":true}`)
		await(t, l, "d:80")
		if got, _, err := l.Pick(); err != nil || got.Addr != "d:80" || got.Weight != 1 {
			t.Errorf("got %+v, %v, want d:80 with weight 1", got, err)
		}
	})
}

// Close and the end of the node both wake waiters, set Err and leave the last instances.
func TestList_End(t *testing.T) {
	withCluster(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(0)
		closed, orphaned := listOf(t, n, "a:80"), watch(t, n, nil)
		closed.Close()
		c.Close(0)
		for _, l := range []*discovery.List{closed, orphaned} {
			<-l.Changed()
			if !errors.Is(l.Err(), node.ErrClosed) || len(l.Instances()) != 1 {
				t.Errorf("got %v and %v, want ErrClosed and one instance", l.Err(), l.Instances())
			}
		}
		if _, err := discovery.Watch(t.Context(), n, "orders", nil); !errors.Is(err, node.ErrClosed) {
			t.Errorf("got %v, want ErrClosed", err)
		}
	})
}

func TestWatch_Invalid(t *testing.T) {
	_, err := discovery.Watch(t.Context(), nil, "a/b", &discovery.WatchOptions{Tags: map[string]string{"": ""}})
	for _, field := range []string{"n = nil", "name =", "WatchOptions.Tags"} {
		wantInvalid(t, err, field)
	}
}
