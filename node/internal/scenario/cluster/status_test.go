//go:build integration

package cluster_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

func wantRoundTrip(t *testing.T, v any) {
	t.Helper()
	b, err := json.Marshal(v)
	must(t, err)
	back := reflect.New(reflect.TypeOf(v))
	if err := json.Unmarshal(b, back.Interface()); err != nil || !reflect.DeepEqual(back.Elem().Interface(), v) {
		t.Errorf("%T %s: got %+v, %v", v, b, back.Elem(), err)
	}
}

// Every public value decodes from its own JSON, including the zero Member of a free lock or job.
func TestJSON_RoundTrip(t *testing.T) {
	for _, v := range []any{
		node.StateStarting, node.StateRunning, node.StateFailed, node.StateRemoved, node.StateClosed,
		node.MemberAlive, node.MemberSuspect, node.MemberFailed, node.MemberLeft, node.JobWaiting, node.JobRunning, node.JobDone,
		node.Status{}, node.Stats{}, node.Member{}, node.JobInfo{}, node.LockInfo{}, node.ShardOwner{}, node.Move{},
		node.Record{}, node.Event{Type: node.EventPut},
	} {
		wantRoundTrip(t, v)
	}
	for _, v := range []any{new(node.State), new(node.MemberState), new(node.JobState)} {
		if err := json.Unmarshal([]byte(`"asleep"`), v); err == nil {
			t.Errorf("%T: an unknown name was accepted", v)
		}
	}
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		var got node.Status
		must(t, json.Unmarshal(harness.Probe(c.Node(0), "/status").Body.Bytes(), &got))
		if got.State != node.StateRunning || got.Members[0].State != node.MemberAlive {
			t.Errorf("/status: got %+v", got)
		}
		wantRoundTrip(t, got)
	})
}

// Joins, failures, restarts, departures and new owners are logged by name. A dead node is not idle.
func TestLog_Transitions(t *testing.T) {
	var logs [3]harness.Log
	o := &nodetest.Options{Config: func(i int, c *node.Config) {
		c.Name, c.Logger = fmt.Sprint("web-", i), logs[i].Logger(hclog.Info)
	}}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		dead := c.AwaitOwner(1)
		witness, name := (dead+1)%3, fmt.Sprint("web-", dead)
		log := &logs[witness]
		log.Want(t, "member joined: peer="+name)
		c.Kill(dead)
		time.Sleep(20 * time.Second)
		s := c.Node(witness).Status()
		log.Want(t, fmt.Sprintf("shard has a new owner: shard=1 owner=web-%d token=%d previous=web-", c.AwaitOwner(1), uint64(s.Shards[1].Token)))
		log.Want(t, "shard has a new owner: shard=1 owner="+name)
		log.Want(t, "previous="+name)
		if slices.Contains(s.Idle, name) {
			t.Errorf("Idle: got %q, which includes the dead node", s.Idle)
		}
		c.Restart(dead)
		time.Sleep(5 * time.Second)
		log.Want(t, "member restarted: peer="+name)
		c.Shutdown(dead)
		time.Sleep(10 * time.Second)
		log.Want(t, "member left: peer="+name)
		if got := log.Count("[WARN]  member failed: peer=" + name); got != 1 {
			t.Errorf("got %d warnings for one failure and one departure, want 1", got)
		}
		c.Restart(dead)
		time.Sleep(5 * time.Second)
		if logs[dead].Count("Refuting a dead message") > 0 {
			t.Error("a restart logged a harmless warning of memberlist")
		}
	})
}

// After a scale-up, Plan and /startupz are not content until the new node has its replicas. After a
// drain, the status says so.
func TestStatus_ScaleUpAndDrain(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		time.Sleep(10 * time.Second)
		i := c.Add(nil)
		n := c.Node(i)
		c.AwaitReady()
		for time.Sleep(time.Second); ; time.Sleep(time.Second) {
			moves, err := n.Plan(t.Context())
			code := harness.Probe(n, "/startupz").Code
			if harness.HasReplicas(c, i, n.ID()) {
				break
			}
			if err == nil && len(moves) == 0 || code == http.StatusOK {
				t.Fatalf("before any replica has moved: got plan %v and /startupz %d", moves, code)
			}
		}
		c.Await("/startupz", harness.Throttle(func() bool { return harness.Probe(n, "/startupz").Code == http.StatusOK }))

		drain := func() string { return fmt.Sprint(statusField(t, n, "drain")) }
		if got := drain(); got != "<nil>" {
			t.Errorf("before the drain: got %q", got)
		}
		if err := n.Drain(harness.Within(t, time.Millisecond)); err == nil || drain() != "draining" {
			t.Errorf("during the drain: got %v and %q", err, drain())
		}
		must(t, n.Drain(harness.Within(t, time.Minute)))
		if got := drain(); got != "drained" {
			t.Errorf("after the drain: got %q", got)
		}
		for m := range c.Node(0).Members() {
			if m.Draining != (m.ID == n.ID()) {
				t.Errorf("%s: got Draining %v", m.Name, m.Draining)
			}
		}
	})
}

func statusField(t *testing.T, n *node.Node, name string) any {
	t.Helper()
	var fields map[string]any
	must(t, json.Unmarshal(harness.Probe(n, "/status").Body.Bytes(), &fields))
	return fields[name]
}

// A NoReplicas node is not ready while it reaches no node with replicas, even if it reaches other
// clients.
func TestReadyz_PartitionedClient(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{NoReplicas: 2}, func(t *testing.T, c *nodetest.Cluster) {
		n := c.Node(2)
		harness.WantStatus(t, "connected", n, "/readyz", http.StatusOK)
		c.Partition([]int{0}, []int{1, 2})
		time.Sleep(10 * time.Second)
		harness.WantStatus(t, "partitioned", n, "/readyz", http.StatusServiceUnavailable)
		harness.WantStatus(t, "partitioned", n, "/livez", http.StatusOK)
		harness.WantStatus(t, "the node with the replicas", c.Node(0), "/readyz", http.StatusOK)
		wantText(t, "Ready", fmt.Sprint(n.Ready(harness.Within(t, time.Second))), "does not answer at "+c.Addr(0))
		c.Heal()
		c.Await("/readyz", func() bool { return harness.Probe(n, "/readyz").Code == http.StatusOK })
	})
}

// A node that keeps crashing gets no replicas, so the startup probes of other nodes do not wait for
// moves to it.
func TestStartupz_CrashLoopingSpare(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		spare := c.Add(nil)
		for range 4 {
			time.Sleep(5 * time.Second)
			c.Kill(spare)
			c.Restart(spare)
		}
		time.Sleep(10 * time.Second)
		if moves, err := c.Node(0).Plan(t.Context()); err != nil || len(moves) > 0 {
			t.Errorf("Plan: got %v, %v, want no moves", moves, err)
		}
		harness.WantStatus(t, "beside a crashing node", c.Node(0), "/startupz", http.StatusOK)
	})
}
