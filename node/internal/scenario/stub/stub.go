// Package stub provides nodes that gossip and answer calls from a script, without Raft or a disk.
// Tests of a single part of a node use them as its peers, inside a synctest bubble.
package stub

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/timing"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/memnet"
	"github.com/oarlock/oarlock/transport/rpc"
)

// A Node is one member. A call of its Runtime.Fail shows in Runtime.Err.
type Node struct {
	Runtime  *base.Runtime
	Peers    *peer.Client
	Network  *memnet.Network // shared by all nodes
	endpoint *memnet.Endpoint
}

// ID returns the UUID of node i.
func ID(i int) string { return fmt.Sprintf("00000000-0000-4000-8000-%012d", i) }

// Start returns n nodes that know each other. They stop when the test ends.
func Start(t *testing.T, n int) (nodes []*Node) {
	network, cluster := memnet.New(memnet.Options{}), ID(999)
	t.Cleanup(func() { time.Sleep(15 * time.Second) }) // memberlist's goroutines outlive Close
	for i := range n {
		end, err := network.Listen(fmt.Sprintf("127.0.0.1:%d", 7400+i))
		if err != nil {
			t.Fatal(err)
		}
		config := base.Config{ElectionTimeout: time.Second, RequestTimeout: 10 * time.Second, SessionTTL: time.Minute}
		rt := base.NewRuntime(config, &env.Env{Clock: env.NewVirtual(time.Now())}, hclog.NewNullLogger(), nil)
		rt.ID.Node, rt.ID.Incarnation, rt.Fail = ID(i), 1, func(err error) { rt.BeginStop(err) }
		peers := peer.New(rt, nil, end, nil)
		peers.SetCluster(cluster, 1)
		self := membership.Record{ID: ID(i), Addr: end.Addr(), Cluster: cluster, Incarnation: 1, Nonce: peers.Nonce()}
		peers.Gossip, err = membership.Open(membership.Config{Self: self, Transport: end, Join: []string{"127.0.0.1:7400"}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			rt.Cancel()
			rt.Tasks.Close()
			rt.Clock.Close()
			_ = errors.Join(peers.Gossip.Close(), peers.Close(), end.Close())
		})
		nodes = append(nodes, &Node{rt, peers, network, end})
	}
	for slices.ContainsFunc(nodes, func(x *Node) bool { return len(x.Peers.Gossip.Members()) < n }) {
		time.Sleep(100 * time.Millisecond)
	}
	for _, x := range nodes {
		x.Runtime.SetConditions(timing.Conditions{Slowdown: x.Peers.Gossip.Slowdown()})
	}
	return nodes
}

// Serve answers the node's owner requests. If answer returns nil, the reply is lost.
func (n *Node) Serve(t *testing.T, answer func(*wire.OwnerRequest) *wire.OwnerReply) {
	n.ServeRPC(t, func(ctx context.Context, r rpc.Request) ([]byte, error) {
		q := new(wire.OwnerRequest)
		if r.Method != wire.MethodOwner || q.UnmarshalVT(r.Body) != nil {
			return nil, peer.InvalidRequest(r.Method)
		}
		if reply := answer(q); reply != nil {
			return reply.MarshalVT()
		}
		<-ctx.Done()
		return nil, ctx.Err()
	})
}

// ServeRPC answers all of the node's requests.
func (n *Node) ServeRPC(t *testing.T, h rpc.Handler) {
	server := rpc.Serve(n.endpoint, h, nil)
	t.Cleanup(func() { server.Close() })
}

// Shards returns the node's view of a cluster with one shard, whose replica i is on node i for each
// given i.
func (n *Node) Shards(store topology.Store, replicas ...int) (*topology.Cluster, *shard.Set) {
	set := new(wire.ReplicaSet)
	for _, i := range replicas {
		set.Replicas = append(set.Replicas, &wire.Replica{Id: uint64(i), Node: ID(i)})
	}
	c := topology.New(n.Runtime, n.Peers, nil, store, &wire.Plan{Cluster: n.Peers.Cluster(), Sets: []*wire.ReplicaSet{set}})
	return c, shard.NewSet(shard.Config{Runtime: n.Runtime, Peers: n.Peers, Cluster: c})
}
