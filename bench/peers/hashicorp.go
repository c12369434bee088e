package main

import (
	"context"
	"errors"
	"io"
	"net"
	"net/rpc"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/oarlock/oarlock/bench/internal/harness"
)

// hashicorp is hashicorp/raft with a map as its state machine. It has no sessions, so no locks.
func hashicorp() harness.System {
	return harness.System{
		Name:    "hashicorp-raft",
		Note:    "a library: records only, no locks, elections or watches for users",
		Modules: []string{"github.com/hashicorp/raft", "github.com/hashicorp/raft-boltdb/v2"},
		Settings: []string{
			"raft.DefaultConfig; raft-boltdb/v2 with sync, behind raft.NewLogCache(512), as Consul has it; one Raft group for all shards; a map in memory",
			"calls elsewhere than at the leader go there by net/rpc, since the library forwards nothing; a linearizable get is VerifyLeader and a look at the map",
		},
		Open: openHashicorp,
	}
}

const raftTimeout = 10 * time.Second

type hashicorpServer struct {
	harness.Unsupported
	m     harness.Member
	raft  *raft.Raft
	state *machine
	logs  *raftboltdb.BoltStore
	calls net.Listener

	mu      sync.Mutex // guards clients
	clients map[raft.ServerID]*rpc.Client
}

func openHashicorp(_ context.Context, m harness.Member) (harness.Server, error) {
	s := &hashicorpServer{m: m, state: &machine{}, clients: map[raft.ServerID]*rpc.Client{}}
	c := raft.DefaultConfig()
	c.LocalID, c.LogLevel = raft.ServerID(strconv.Itoa(m.Index)), "ERROR"
	addr, err := net.ResolveTCPAddr("tcp", m.Addr(m.Index, 0))
	if err != nil {
		return nil, err
	}
	transport, err := raft.NewTCPTransport(addr.String(), addr, 3, raftTimeout, io.Discard)
	if err != nil {
		return nil, err
	}
	s.logs, err = raftboltdb.New(raftboltdb.Options{Path: filepath.Join(m.Dir, "raft.db")})
	if err != nil {
		return nil, err
	}
	cached, err := raft.NewLogCache(512, s.logs)
	if err != nil {
		return nil, err
	}
	snapshots, err := raft.NewFileSnapshotStore(m.Dir, 2, os.Stderr)
	if err != nil {
		return nil, err
	}
	s.raft, err = raft.NewRaft(c, s.state, cached, s.logs, snapshots, transport)
	if err != nil {
		return nil, err
	}
	if !m.Again {
		var all raft.Configuration
		for i := range m.Nodes {
			all.Servers = append(all.Servers, raft.Server{ID: raft.ServerID(strconv.Itoa(i)), Address: raft.ServerAddress(m.Addr(i, 0))})
		}
		if err := s.raft.BootstrapCluster(all).Error(); err != nil {
			return nil, err
		}
	}
	return s, s.serve()
}

// serve answers the calls of the other members.
func (s *hashicorpServer) serve() (err error) {
	s.calls, err = net.Listen("tcp", s.m.Addr(s.m.Index, 1))
	if err != nil {
		return err
	}
	server := rpc.NewServer()
	if err := server.RegisterName("Leader", &Forwarded{s}); err != nil {
		return err
	}
	go server.Accept(s.calls) // stops when Close closes the listener
	return nil
}

func (s *hashicorpServer) Ready(ctx context.Context) error {
	for {
		if _, id := s.raft.LeaderWithID(); id != "" {
			return nil
		}
		if err := harness.Sleep(ctx, 5*time.Millisecond); err != nil {
			return err
		}
	}
}

func (s *hashicorpServer) Leads(int) bool { return s.raft.State() == raft.Leader }

func (s *hashicorpServer) Put(_ context.Context, shard int, key string, value []byte) error {
	entry := encode(etcdKey(shard, key), value)
	if s.Leads(shard) {
		return s.raft.Apply(entry, raftTimeout).Error()
	}
	return s.forward("Leader.Apply", entry)
}

func (s *hashicorpServer) Get(_ context.Context, shard int, key string) error {
	if s.Leads(shard) {
		return (&Forwarded{s}).Get(etcdKey(shard, key), nil)
	}
	return s.forward("Leader.Get", etcdKey(shard, key))
}

// forward makes a call at the leader, over one connection.
func (s *hashicorpServer) forward(method string, arg any) error {
	_, id := s.raft.LeaderWithID()
	i, err := strconv.Atoi(string(id))
	if err != nil {
		return errors.New("no leader")
	}
	s.mu.Lock()
	c := s.clients[id]
	if c == nil {
		c, err = rpc.Dial("tcp", s.m.Addr(i, 1))
		if err == nil {
			s.clients[id] = c
		}
	}
	s.mu.Unlock()
	if err != nil {
		return err
	}
	return c.Call(method, arg, nil)
}

// Forwarded has the calls that the leader serves for other members. It is exported for net/rpc.
type Forwarded struct{ s *hashicorpServer }

// Apply proposes an entry.
func (f *Forwarded) Apply(entry []byte, _ *struct{}) error {
	return f.s.raft.Apply(entry, raftTimeout).Error()
}

// Get checks whether a record exists.
func (f *Forwarded) Get(key string, _ *struct{}) error {
	if err := f.s.raft.VerifyLeader().Error(); err != nil {
		return err
	}
	if !f.s.state.has(key) {
		return errors.New("not found")
	}
	return nil
}

func (s *hashicorpServer) Shutdown(context.Context) error { return s.Close() }

func (s *hashicorpServer) Close() error {
	return errors.Join(s.calls.Close(), s.raft.Shutdown().Error(), s.logs.Close())
}

// machine adapts store to hashicorp/raft's state machine interface.
type machine struct{ store }

func (m *machine) Apply(l *raft.Log) any {
	m.apply(l.Data)
	return nil
}

func (m *machine) Snapshot() (raft.FSMSnapshot, error) { return m, nil }

func (m *machine) Restore(r io.ReadCloser) error {
	defer r.Close()
	return m.restore(r)
}

// Persist writes the current state, which may be newer than the snapshot's index. That is safe,
// because reapplied entries only put the same records again.
func (m *machine) Persist(sink raft.SnapshotSink) error {
	if err := m.save(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (m *machine) Release() {}
