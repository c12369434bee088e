// Package oarlock runs a node of oarlock for the harness.
package oarlock

import (
	"context"
	"fmt"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/node"
)

// System is oarlock at its default settings.
func System() harness.System {
	return harness.System{
		Name:    "oarlock",
		Modules: []string{"github.com/oarlock/oarlock", "github.com/lni/dragonboat/v4", "github.com/cockroachdb/pebble/v2"},
		Settings: []string{
			"node.Config: Bootstrap and Replicas as many as there are members, Shards, SessionTTL and ElectionTimeout as the case says, and zero for the defaults; all else default",
			"clients call the node in their process; an Own runs in each, as it does in a service",
		},
		Open: func(ctx context.Context, m harness.Member) (harness.Server, error) { return open(ctx, m, nil) },
	}
}

// WithTLS is System with a secret, so that nodes use mutual TLS and sealed packets.
func WithTLS() harness.System {
	s := System()
	s.Name, s.Optional = "oarlock-tls", true
	s.Settings = append(s.Settings, "Config.Secret is set: mutual TLS 1.3 between the members")
	s.Open = func(ctx context.Context, m harness.Member) (harness.Server, error) {
		return open(ctx, m, []byte("a public secret, for benchmarks on loopback"))
	}
	return s
}

// server is a node and the state of its Own callbacks.
type server struct {
	harness.Unsupported
	*node.Node
	*taskHost
	loop loopState

	owning sync.WaitGroup
	stop   context.CancelFunc

	mu    sync.Mutex // guards what follows
	owned map[int]bool
	moved chan struct{} // closed at the next change of owned
}

func open(ctx context.Context, m harness.Member, secret []byte) (harness.Server, error) {
	c := node.Config{
		Name: fmt.Sprintf("bench-%d", m.Index), Dir: m.Dir, Bind: m.Addr(m.Index, 0), Bootstrap: m.Nodes, Shards: m.Shards, Replicas: m.Nodes,
		Secret: secret, SessionTTL: m.TTL, ElectionTimeout: m.Election, Logger: hclog.New(&hclog.LoggerOptions{Level: hclog.Warn}),
	}
	if m.HasDefaultTimeouts() { // Explicit values would not adapt, unlike those of most users.
		c.SessionTTL, c.ElectionTimeout = 0, 0
	}
	for i := range m.Nodes {
		if i != m.Index {
			c.Join = append(c.Join, m.Addr(i, 0))
		}
	}
	n, err := node.Open(ctx, c)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	s := &server{Node: n, taskHost: newTaskHost(n, m), stop: cancel, owned: map[int]bool{}, moved: make(chan struct{})}
	s.owning.Go(func() { _ = n.Own(ctx, nil, s.own) }) // stops with the server
	return s, nil
}

// NodeOf returns the node of a server, or nil if the server belongs to another system.
func NodeOf(s harness.Server) *node.Node {
	if ours, ok := s.(*server); ok {
		return ours.Node
	}
	return nil
}

// own is the work of a shard. It only records that this node owns the shard.
func (s *server) own(ctx context.Context, o node.Ownership) error {
	s.set(o.Shard().ID(), true)
	<-ctx.Done()
	s.set(o.Shard().ID(), false)
	return nil
}

func (s *server) set(shard int, owned bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owned[shard] = owned
	close(s.moved)
	s.moved = make(chan struct{})
}

func (s *server) Leads(shard int) bool {
	_, owned := s.ShardAt(shard).Owned()
	return owned
}

// Lead waits for the callback of Own.
func (s *server) Lead(ctx context.Context, shard int, _ string) error {
	for {
		s.mu.Lock()
		owned, moved := s.owned[shard], s.moved
		s.mu.Unlock()
		if owned {
			return nil
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (s *server) Put(ctx context.Context, shard int, key string, value []byte) error {
	_, err := s.ShardAt(shard).Put(ctx, key, value, nil)
	return err
}

func (s *server) Get(ctx context.Context, shard int, key string) error {
	_, err := s.ShardAt(shard).Get(ctx, key)
	return err
}

func (s *server) Update(ctx context.Context, shard int, key string, change func([]byte) []byte) error {
	_, err := s.ShardAt(shard).Update(ctx, key, func(old []byte) ([]byte, error) { return change(old), nil })
	return err
}

func (s *server) Lock(ctx context.Context, shard int, name string) (harness.Release, error) {
	l, err := s.ShardAt(shard).Lock(ctx, name, nil)
	if err != nil {
		return nil, err
	}
	return l.Unlock, nil
}

func (s *server) Campaign(ctx context.Context, shard int, name string) (harness.Release, error) {
	l, err := s.ShardAt(shard).Campaign(ctx, name, nil)
	if err != nil {
		return nil, err
	}
	return l.Resign, nil
}

func (s *server) Watch(ctx context.Context, shard int, prefix string, heard func([]byte)) error {
	for e, err := range s.ShardAt(shard).Watch(ctx, prefix, nil) {
		if err != nil {
			return err
		}
		if e.Type == node.EventPut {
			heard(e.Record.Value)
		}
	}
	return nil
}

func (s *server) Shutdown(ctx context.Context) error {
	defer s.stopServing()
	defer s.owning.Wait()
	defer s.stop()
	return s.Node.Shutdown(ctx)
}

func (s *server) Close() error {
	defer s.stopServing()
	defer s.owning.Wait()
	defer s.stop()
	return s.Node.Close()
}
