package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc"

	"github.com/oarlock/oarlock/node"
)

// An identity is the first message to a member.
type identity struct {
	Layout layout
	Index  int
}

type operation int

const (
	opReady   operation = iota // wait until the node is ready and owns a shard
	opMeasure                  // run a workload
	opRecord                   // start to ask for tokens, and to record the grants
	opStop                     // stop recording
)

type order struct {
	Op       operation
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
func serve(ctx context.Context) (err error) {
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	m := &member{}
	if err := in.Decode(&m.identity); err != nil {
		return err
	}
	name := fmt.Sprint("node-", m.Index)
	if m.node, err = node.Open(ctx, node.Config{
		Name: name, Dir: filepath.Join(m.Layout.Dir, name), Bind: m.Layout.Nodes[m.Index], Join: m.Layout.Nodes[:],
		Bootstrap: members, Shards: 16, Logger: hclog.NewNullLogger(),
	}); err != nil {
		return err
	}
	m.redis = redis.NewClient(&redis.Options{Addr: m.Layout.Redis, PoolSize: 64})
	if m.gubernator, err = dialGubernator(m.Layout.Gubernator[m.Index]); err != nil {
		return err
	}
	for {
		var o order
		if in.Decode(&o) != nil {
			return m.node.Shutdown(ctx)
		}
		t, err := m.carryOut(ctx, o)
		if err == nil {
			err = out.Encode(t)
		}
		if err != nil {
			return fmt.Errorf("%s: %s: %w", name, o.Name, err)
		}
	}
}

func (m *member) carryOut(ctx context.Context, o order) (t tally, err error) {
	switch o.Op {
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
