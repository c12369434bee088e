package raftnet_test

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	pb "github.com/lni/dragonboat/v4/raftpb"
	sm "github.com/lni/dragonboat/v4/statemachine"
	"github.com/lni/vfs"

	"github.com/oarlock/oarlock/node/internal/logbridge"
	"github.com/oarlock/oarlock/node/internal/raft/raftnet"
	"github.com/oarlock/oarlock/node/internal/raft/registry"
	"github.com/oarlock/oarlock/transport/memnet"
)

const cluster = "11111111-1111-4111-8111-111111111111"

// counter is a nominally on-disk state machine that counts entries. Its state is only in memory.
type counter struct {
	mu    sync.Mutex // guards State
	State struct {
		Index uint64
		Seen  map[string]bool
	}
}

func (c *counter) Open(<-chan struct{}) (uint64, error) { return 0, nil }
func (c *counter) Sync() error                          { return nil }
func (c *counter) Close() error                         { return nil }
func (c *counter) PrepareSnapshot() (any, error)        { return nil, nil }

func (c *counter) Update(es []sm.Entry) ([]sm.Entry, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.State.Seen == nil {
		c.State.Seen = map[string]bool{}
	}
	for i := range es {
		c.State.Seen[string(es[i].Cmd)] = true
		c.State.Index = es[i].Index
		es[i].Result = sm.Result{Value: es[i].Index}
	}
	return es, nil
}

func (c *counter) Lookup(any) (any, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.State.Seen), nil
}

func (c *counter) SaveSnapshot(_ any, w io.Writer, _ <-chan struct{}) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	b, err := json.Marshal(c.State)
	if err != nil {
		return err
	}
	_, err = w.Write(append(binary.BigEndian.AppendUint64(nil, uint64(len(b))), b...))
	return err
}

func (c *counter) RecoverFromSnapshot(r io.Reader, _ <-chan struct{}) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var size [8]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return err
	}
	b := make([]byte, binary.BigEndian.Uint64(size[:]))
	if _, err := io.ReadFull(r, b); err != nil {
		return err
	}
	return json.Unmarshal(b, &c.State)
}

// cast is a cluster of real NodeHosts on an in-memory network.
type cast struct {
	t     *testing.T
	net   *memnet.Network
	mu    sync.Mutex // guards addrs
	addrs map[string]string
	hosts map[uint64]*dragonboat.NodeHost
	facts map[uint64]*raftnet.Factory
	disk  *vfs.MemFS                          // of the most recently started replica
	full  func(raftnet.SnapshotProgress) bool // Config.NoRoom of the next replica
}

func newCast(t *testing.T) *cast {
	return &cast{t: t, net: memnet.New(memnet.Options{}), addrs: map[string]string{}, hosts: map[uint64]*dragonboat.NodeHost{}, facts: map[uint64]*raftnet.Factory{}}
}

func uuidOf(replica uint64) string { return fmt.Sprintf("%08d-aaaa-4aaa-8aaa-aaaaaaaaaaaa", replica) }

func (c *cast) resolve(node string) (string, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a, ok := c.addrs[node]
	return a, ok
}

// start runs a replica of shard 1 at addr. members is nil for a replica that joins.
func (c *cast) start(replica uint64, addr string, members map[uint64]string) {
	c.t.Helper()
	tr, err := c.net.Listen(addr)
	if err != nil {
		c.t.Fatal(err)
	}
	c.mu.Lock()
	c.addrs[uuidOf(replica)] = tr.Addr()
	c.mu.Unlock()
	reg := registry.NewFactory()
	f := raftnet.NewFactory(raftnet.Config{Transport: tr, Self: uuidOf(replica), Cluster: cluster, Format: 1, Resolve: c.resolve, Learn: reg.Learn, NoRoom: c.full})
	nc := config.NodeHostConfig{NodeHostDir: fmt.Sprintf("/%d", replica), RTTMillisecond: 50, RaftAddress: uuidOf(replica), NodeHostID: uuidOf(replica), DeploymentID: 7}
	c.disk = vfs.NewStrictMem()
	nc.Expert.FS = c.disk
	nc.Expert.LogDB = config.GetTinyMemLogDBConfig()
	nc.Expert.LogDB.Shards = 1
	nc.Expert.NodeRegistryFactory, nc.Expert.TransportFactory = reg, f
	h, err := dragonboat.NewNodeHost(nc)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() {
		h.Close()
		if err := tr.Close(); err != nil {
			c.t.Error(err)
		}
		f.Wait()
	})
	c.hosts[replica], c.facts[replica] = h, f
	rc := config.Config{ReplicaID: replica, ShardID: 1, ElectionRTT: 20, HeartbeatRTT: 2, IsNonVoting: members == nil, CheckQuorum: true, PreVote: true, SnapshotEntries: 50, CompactionOverhead: 5}
	if err := h.StartOnDiskReplica(members, members == nil, func(uint64, uint64) sm.IOnDiskStateMachine { return &counter{} }, rc); err != nil {
		c.t.Fatal(err)
	}
}

// leader waits until one of the given hosts reports a leader whose ID differs from not.
func (c *cast) leader(of map[uint64]*dragonboat.NodeHost, not uint64) uint64 {
	c.t.Helper()
	for begun := time.Now(); time.Since(begun) < 30*time.Second; time.Sleep(10 * time.Millisecond) {
		for _, h := range of {
			if id, _, ok, err := h.GetLeaderID(1); err == nil && ok && id != not {
				return id
			}
		}
	}
	c.t.Fatal("no leader within 30s")
	return 0
}

func (c *cast) propose(replica uint64, from, to int) {
	c.t.Helper()
	h := c.hosts[replica]
	for i := from; i < to; i++ {
		ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
		if _, err := h.SyncPropose(ctx, h.GetNoOPSession(1), fmt.Appendf(nil, "k%d", i)); err != nil {
			c.t.Fatalf("propose %d on %d: %v", i, replica, err)
		}
		cancel()
	}
}

// count returns the number of entries through a linearizable read on replica. Each attempt is
// short, because a read that the leader drops is never answered.
func (c *cast) count(replica uint64) int {
	c.t.Helper()
	for begun := time.Now(); ; {
		ctx, cancel := context.WithTimeout(c.t.Context(), 500*time.Millisecond)
		v, err := c.hosts[replica].SyncRead(ctx, 1, nil)
		cancel()
		if err == nil {
			return v.(int)
		}
		if time.Since(begun) > 10*time.Second {
			c.t.Fatalf("read on %d: %v", replica, err)
		}
		time.Sleep(10 * time.Millisecond) // without a leader the read fails immediately
	}
}

// Over this transport and registry, real NodeHosts elect a leader, replicate, fail over when the
// leader is partitioned, and take it back. They also catch up a new replica, starting with a
// snapshot.
func TestNodeHosts(t *testing.T) {
	defer logbridge.Attach(hclog.NewNullLogger())() // silence dragonboat
	synctest.Test(t, func(t *testing.T) {
		c := newCast(t)
		members := map[uint64]string{1: uuidOf(1), 2: uuidOf(2), 3: uuidOf(3)}
		for r := range members {
			c.start(r, fmt.Sprintf("n%d:1", r), members)
		}
		old := c.leader(c.hosts, 0)
		c.propose(old, 0, 120)

		c.net.Isolate(fmt.Sprintf("n%d:1", old))
		rest := maps.Clone(c.hosts)
		delete(rest, old)
		cut := time.Now()
		next := c.leader(rest, old)
		if took := time.Since(cut); took > 15*time.Second {
			t.Errorf("a new leader took %v", took)
		}
		c.propose(next, 120, 240)
		c.net.Rejoin(fmt.Sprintf("n%d:1", old))
		healed := time.Now()
		if got := c.count(old); got != 240 {
			t.Errorf("the former leader has %d entries, want 240", got)
		}
		t.Logf("failover %v after the cut, the former leader reads %v after the heal", healed.Sub(cut), time.Since(healed))

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := c.hosts[next].SyncRequestAddNonVoting(ctx, 1, 4, uuidOf(4), 0); err != nil {
			t.Fatal(err)
		}
		c.start(4, "n4:1", nil)
		if got := c.count(4); got != 240 {
			t.Errorf("the new replica has %d entries, want 240", got)
		}
		if s := c.facts[4].Stats(); s.TakenChunks == 0 || s.Malformed != 0 || s.HandlerPanics != 0 {
			t.Errorf("got %+v, want a snapshot taken and nothing malformed", s)
		}
		for r, f := range c.facts {
			if s := f.Stats(); s.Malformed != 0 || s.HandlerPanics != 0 {
				t.Errorf("replica %d: %+v", r, s)
			}
		}
	})
}

// parts counts the partial snapshots in the directories below dir.
func (c *cast) parts(dir string) (n int) {
	c.t.Helper()
	names, err := c.disk.List(dir)
	if err != nil {
		c.t.Fatal(err)
	}
	for _, name := range names {
		name = c.disk.PathJoin(dir, name)
		if strings.HasSuffix(name, ".receiving") {
			n++
		} else if info, err := c.disk.Stat(name); err == nil && info.IsDir() {
			n += c.parts(name)
		}
	}
	return n
}

// A partial snapshot is deleted as soon as its transfer is interrupted or rejected. The transfer is
// retried indefinitely, each time with a newer snapshot, so the parts would fill the disk.
func TestNodeHosts_SnapshotBreaksOff(t *testing.T) {
	defer logbridge.Attach(hclog.NewNullLogger())() // silence dragonboat
	synctest.Test(t, func(t *testing.T) {
		c := newCast(t)
		c.full = func(a raftnet.SnapshotProgress) bool { return a.Bytes > 3*2<<20 } // three chunks fit
		c.start(1, "n1:1", map[uint64]string{1: uuidOf(1)})
		tr, err := c.net.Listen("n2:1")
		if err != nil {
			t.Fatal(err)
		}
		defer tr.Close()
		sender := raftnet.NewFactory(raftnet.Config{Transport: tr, Self: uuidOf(2), Cluster: cluster, Format: 1, Resolve: c.resolve}).Create(config.NodeHostConfig{}, nil, nil)
		defer sender.Close()
		for try := range uint64(10) {
			s, err := sender.GetSnapshotConnection(t.Context(), uuidOf(1))
			if err != nil {
				t.Fatal(err)
			}
			for id := range 3 + try%2 { // every second transfer is rejected
				err := s.SendChunk(pb.Chunk{
					ShardID: 1, ReplicaID: 1, From: 2, Index: 100 + try, ChunkId: id, FileChunkId: id, DeploymentId: 7, BinVer: raftio.TransportBinVersion,
					Filepath: "snapshot", HasFileInfo: true, Data: []byte("state"),
				})
				if (err != nil) != (id == 3) {
					t.Errorf("try %d: chunk %d: got %v", try, id, err)
				}
				if got := c.parts("/"); id < 3 && got != 1 {
					t.Errorf("try %d: got %d parts of snapshots after chunk %d, want 1", try, got, id)
				}
			}
			s.Close()
			time.Sleep(time.Second) // the receiver notices the failure
			if got := c.parts("/"); got != 0 {
				t.Errorf("try %d: %d parts of snapshots are left", try, got)
			}
		}
	})
}
