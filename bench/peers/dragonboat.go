package main

import (
	"context"
	"errors"
	"io"
	"time"

	raft "github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/client"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/logger"
	"github.com/lni/dragonboat/v4/statemachine"

	"github.com/oarlock/oarlock/bench/internal/harness"
)

// dragonboat is oarlock's Raft library on its own. It shows what oarlock's layers cost or gain.
func dragonboat() harness.System {
	return harness.System{
		Name:    "dragonboat",
		Note:    "the library that oarlock is built on, alone: records only",
		Modules: []string{"github.com/lni/dragonboat/v4"},
		Settings: []string{
			"config.NodeHostConfig: default, with its default log store; RTTMillisecond 50, ElectionRTT 20, HeartbeatRTT 2, CheckQuorum and PreVote: an election timeout of 1 s, as oarlock has",
			"a Raft group for each shard, with a map in memory; SyncPropose with a NoOP session, SyncRead",
		},
		Open: openDragonboat,
	}
}

type dragonboatServer struct {
	harness.Unsupported
	host     *raft.NodeHost
	replica  uint64
	sessions []*client.Session // by shard
}

func openDragonboat(_ context.Context, m harness.Member) (harness.Server, error) {
	for _, name := range []string{"raft", "raftdb", "rsm", "transport", "grpc", "dragonboat", "logdb", "config", "utils", "registry", "raftpb"} {
		logger.GetLogger(name).SetLevel(logger.ERROR)
	}
	host, err := raft.NewNodeHost(config.NodeHostConfig{NodeHostDir: m.Dir, RTTMillisecond: 50, RaftAddress: m.Addr(m.Index, 0)})
	if err != nil {
		return nil, err
	}
	s := &dragonboatServer{host: host, replica: uint64(m.Index + 1), sessions: make([]*client.Session, m.Shards+1)}
	members := map[uint64]raft.Target{}
	for i := range m.Nodes {
		members[uint64(i+1)] = m.Addr(i, 0)
	}
	if m.Again {
		members = nil
	}
	for shard := 1; shard <= m.Shards; shard++ {
		c := config.Config{
			ReplicaID: s.replica, ShardID: uint64(shard), ElectionRTT: 20, HeartbeatRTT: 2, CheckQuorum: true, PreVote: true,
			SnapshotEntries: 50_000, CompactionOverhead: 5_000,
		}
		create := func(uint64, uint64) statemachine.IStateMachine { return &replica{} }
		if err := host.StartReplica(members, false, create, c); err != nil {
			host.Close()
			return nil, err
		}
		s.sessions[shard] = host.GetNoOPSession(uint64(shard))
	}
	return s, nil
}

func (s *dragonboatServer) Ready(ctx context.Context) error {
	for shard := 1; shard < len(s.sessions); {
		if leader, _, valid, err := s.host.GetLeaderID(uint64(shard)); err == nil && valid && leader > 0 {
			shard++
			continue
		}
		if err := harness.Sleep(ctx, 5*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

func (s *dragonboatServer) Leads(shard int) bool {
	leader, _, valid, err := s.host.GetLeaderID(uint64(shard))
	return err == nil && valid && leader == s.replica
}

func (s *dragonboatServer) Put(ctx context.Context, shard int, key string, value []byte) error {
	ctx, cancel := context.WithTimeout(ctx, raftTimeout)
	defer cancel()
	_, err := s.host.SyncPropose(ctx, s.sessions[shard], encode(key, value))
	return err
}

func (s *dragonboatServer) Get(ctx context.Context, shard int, key string) error {
	ctx, cancel := context.WithTimeout(ctx, raftTimeout)
	defer cancel()
	found, err := s.host.SyncRead(ctx, uint64(shard), key)
	if err == nil && found != true {
		return errors.New("not found")
	}
	return err
}

func (s *dragonboatServer) Shutdown(context.Context) error { return s.Close() }

func (s *dragonboatServer) Close() error {
	s.host.Close()
	return nil
}

// replica adapts store to dragonboat's state machine interface.
type replica struct{ store }

func (r *replica) Update(e statemachine.Entry) (statemachine.Result, error) {
	r.apply(e.Cmd)
	return statemachine.Result{}, nil
}

func (r *replica) Lookup(key any) (any, error) { return r.has(key.(string)), nil }

func (r *replica) SaveSnapshot(w io.Writer, _ statemachine.ISnapshotFileCollection, _ <-chan struct{}) error {
	return r.save(w)
}

func (r *replica) RecoverFromSnapshot(src io.Reader, _ []statemachine.SnapshotFile, _ <-chan struct{}) error {
	return r.restore(src)
}

func (r *replica) Close() error { return nil }
