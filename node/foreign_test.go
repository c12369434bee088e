package node

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/memnet"
	"github.com/oarlock/oarlock/transport/rpc"
)

// A logBuffer collects the log output of nodes.
type logBuffer struct {
	mu sync.Mutex // guards b
	b  bytes.Buffer
}

func (m *logBuffer) Write(b []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.b.Write(b)
}

func (m *logBuffer) has(part string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return strings.Contains(m.b.String(), part)
}

func (m *logBuffer) logger() hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: m})
}

// pair opens two clusters of three nodes on one network.
func pair(t *testing.T, net *memnet.Network, log *logBuffer) (x, y []*Node) {
	t.Helper()
	open := func(from int) (nodes []*Node) {
		for i := from; i < from+3; i++ {
			nodes = append(nodes, newMachine(t, net).open(t, memAddr(i), func(c *Config) {
				c.Bootstrap, c.Logger, c.Join = 3, log.logger(), []string{memAddr(from), memAddr(from + 1)}
			}))
		}
		awaitReady(t, nodes...)
		return nodes
	}
	return open(0), open(3)
}

// wantForeign sends each cluster-scoped request from a to b and expects it to be rejected as
// foreign.
func wantForeign(t *testing.T, a, b *Node) {
	t.Helper()
	h := a.peers.Header()
	ask := map[string]*wire.OwnerRequest{
		"op":       {Ask: &wire.OwnerRequest_Op{Op: &fsmpb.Op{Kind: &fsmpb.Op_Touch{Touch: &fsmpb.Touch{}}}}},
		"await":    {Ask: &wire.OwnerRequest_Await{Await: &wire.Await{}}},
		"read":     {Ask: &wire.OwnerRequest_Read{Read: &wire.Read{Key: []byte("who")}}},
		"identify": {Ask: &wire.OwnerRequest_Identify{Identify: &wire.Identify{}}},
		"observe":  {Ask: &wire.OwnerRequest_Observe{Observe: &wire.Observe{}}},
		"listen":   {Ask: &wire.OwnerRequest_Listen{Listen: &wire.Listen{}}},
		"records":  {Ask: &wire.OwnerRequest_ListRecords{ListRecords: &wire.ListRecords{}}},
		"former":   {Ask: &wire.OwnerRequest_Former{Former: &wire.Former{Key: []byte("who")}}},
		"locks":    {Ask: &wire.OwnerRequest_ListLocks{ListLocks: &wire.ListLocks{}}},
	}
	refused := func(what string, method uint16, q wire.Message) {
		err := a.peers.CallAddr(t.Context(), b.Addr(), method, q, &wire.OwnerReply{})
		var remote *rpc.RemoteError
		if !errors.As(err, &remote) || remote.Code != wire.CodeForeign {
			t.Errorf("%s of the other cluster: got %v, want a refusal as foreign", what, err)
		}
	}
	for what, q := range ask {
		q.Header, q.Shard = h, 1
		refused(what, wire.MethodOwner, q)
	}
	refused("batch", wire.MethodBatch, &wire.BatchRequest{Header: h, Shard: 1})
	refused("node batch", wire.MethodNodeBatch, &wire.NodeBatchRequest{Header: h})
	refused("collect", wire.MethodCollect, &wire.CollectRequest{Header: h})
	refused("changes", wire.MethodChanges, &wire.ChangesRequest{Header: h, Shard: 1})
	refused("follow", wire.MethodFollow, &wire.FollowRequest{Header: h, Shard: 1})
	refused("renew", wire.MethodRenew, &wire.RenewRequest{Header: h, Sessions: []*wire.SessionRef{{Shard: 1, Session: 1}}})
}

// gossipOnly starts a cluster member that only gossips. stop ends it, with a leave message if graceful is true.
func gossipOnly(t *testing.T, net *memnet.Network, addr string) (stop func(graceful bool)) {
	t.Helper()
	e, err := net.Listen(addr)
	if err != nil {
		t.Fatal(err)
	}
	known, err := membership.Open(membership.Config{
		Self:      membership.Record{ID: uuid.NewString(), Addr: addr, Incarnation: 1, Nonce: 1, Cluster: uuid.NewString(), MinVersion: 1, MaxVersion: 1},
		Transport: e,
	})
	if err != nil {
		t.Fatal(err)
	}
	return func(graceful bool) {
		end := known.Close
		if graceful {
			end = func() error { return known.Leave(t.Context()) }
		}
		if err := errors.Join(end(), e.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

// A plan stays pending if one of its nodes is lost before answering. After ForgetPlan, the
// remaining nodes bootstrap with a new node.
func TestForgetPlan_WayOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Options{Delay: time.Millisecond})
		machines := []*machine{newMachine(t, net), newMachine(t, net), newMachine(t, net)}
		change := func(c *Config) { c.Bootstrap, c.Join = 3, []string{memAddr(0), memAddr(1)} }
		nodes := []*Node{machines[0].open(t, memAddr(0), change), machines[1].open(t, memAddr(1), change)}
		ids := []string{nodes[0].ID(), nodes[1].ID(), uuid.NewString()}
		plan := &wire.Plan{
			Id: uuid.NewString(), Cluster: uuid.NewString(), Format: nodes[0].rt.MaxFormat(),
			Shards: 1, Replicas: 3, Nodes: ids, Proposer: ids[0],
		}
		set := &wire.ReplicaSet{Replicas: []*wire.Replica{{Id: 1, Node: ids[0]}, {Id: 2, Node: ids[1]}, {Id: 3, Node: ids[2]}}}
		plan.Sets = []*wire.ReplicaSet{set, set}
		if r, err := nodes[0].bootstrap.Answer(&wire.PlanRequest{Plan: plan}); err != nil || !r.GetStored() || r.GetNode() != ids[0] {
			t.Fatalf("got %v, %v, want the plan to be stored", r, err)
		}
		time.Sleep(time.Minute)
		for _, n := range nodes { // the one that has the plan gave it to the other
			clear(n.Status().Pending) // which is the caller's
			if d := cmp.Diff(ids, n.Status().Pending); d != "" || n.Status().Cluster != "" {
				t.Errorf("%s: cluster %q, pending %s", n.Addr(), n.Status().Cluster, d)
			}
		}
		ready, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := nodes[0].Ready(ready); !errors.Is(err, ErrNoQuorum) {
			t.Errorf("ready: got %v, want ErrNoQuorum", err)
		}
		for i, n := range nodes {
			mustClose(t, n)
			if err := datadir.ForgetPlan(machines[i].env(), "/data"); err != nil {
				t.Fatalf("forget: %v", err)
			}
		}
		nodes = nil
		for i, m := range machines {
			nodes = append(nodes, m.open(t, memAddr(i), change))
		}
		awaitReady(t, nodes...)
		if nodes[0].ID() != ids[0] || nodes[0].Status().Cluster == plan.GetCluster() {
			t.Errorf("node %s founded %s, want %s and not the forgotten plan", nodes[0].ID(), nodes[0].Status().Cluster, ids[0])
		}
	})
}
