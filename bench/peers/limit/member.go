package main

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc"

	"github.com/oarlock/oarlock/bench/internal/proc"
	"github.com/oarlock/oarlock/node"
)

// An identity tells a member which node to open.
type identity struct {
	Layout layout
	Index  int
}

type operation int

const (
	opOpen    operation = iota // open the node and the clients
	opReady                    // wait until the node is ready and owns a shard
	opMeasure                  // run a workload
	opRecord                   // start to ask for tokens, and to record the grants
	opStop                     // stop recording
)

type order struct {
	Op       operation
	Identity identity
	Name     string // of the system or the scenario
	Workload workload
	Length   time.Duration
}

// A member is one process of a service. It has a node, and clients of the other systems.
type member struct {
	identity
	node          *node.Node
	redis         *redis.Client
	gubernator    *grpc.ClientConn
	stopRecording func() error
}

// serve carries out orders until the standard input ends, and then shuts the node down.
func serve(ctx context.Context) error {
	m := &member{}
	if err := proc.Serve(func(o order) (tally, error) { return m.carryOut(ctx, o) }); err != nil || m.node == nil {
		return err
	}
	return m.node.Shutdown(ctx)
}

func (m *member) open(ctx context.Context) (err error) {
	name := fmt.Sprint("node-", m.Index)
	m.node, err = node.Open(ctx, node.Config{
		Name: name, Dir: filepath.Join(m.Layout.Dir, name), Bind: m.Layout.Nodes[m.Index], Join: m.Layout.Nodes[:],
		Bootstrap: members, Shards: 16, Logger: hclog.NewNullLogger(),
	})
	if err != nil {
		return err
	}
	m.redis = redis.NewClient(&redis.Options{Addr: m.Layout.Redis, PoolSize: 64})
	m.gubernator, err = dialGubernator(m.Layout.Gubernator[m.Index])
	return err
}

func (m *member) carryOut(ctx context.Context, o order) (t tally, err error) {
	switch o.Op {
	case opOpen:
		m.identity = o.Identity
		return t, m.open(ctx)
	case opMeasure:
		return m.measure(ctx, o)
	case opRecord:
		m.stopRecording, err = m.record(ctx, o.Name)
		return t, err
	case opStop:
		return t, m.stopRecording()
	}
	return t, await(ctx, func() error {
		for s := range m.node.Shards() {
			if _, ok := s.Owned(); ok {
				return m.node.Ready(ctx)
			}
		}
		return fmt.Errorf("node %d owns no shard", m.Index)
	})
}
