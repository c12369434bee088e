package raft

import (
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/client"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
	sm "github.com/lni/dragonboat/v4/statemachine"
	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/node/internal/owner"
	"github.com/oarlock/oarlock/node/internal/raftlog"
	"github.com/oarlock/oarlock/node/internal/raftnet"
	"github.com/oarlock/oarlock/node/internal/registry"
	"github.com/oarlock/oarlock/node/internal/storage"
	"github.com/oarlock/oarlock/transport"
)

// Config is what a Host needs.
type Config struct {
	Dir             string        // of the Raft library's own files: flags and records of snapshots
	FS              raftvfs.FS    // that they are on; nil: the disk
	Uses            *storage.Uses // gets the uses of these files, if it is set
	Log             *raftlog.Log
	Node            string // this node's UUID
	Cluster         string // the cluster's UUID
	Format          uint32 // the cluster's format version
	Boot            raftnet.Boot
	ElectionTimeout time.Duration
	Transport       transport.Transport
	Resolve         func(node string) (addr string, ok bool)
	// Admit, Refused and NoRoom: see raftnet.Config.
	Admit   func(node string, b raftnet.Boot) bool
	Refused func(peer string)
	NoRoom  func(a raftnet.Arrival) bool
	Machine func(shard, replica uint64) sm.IOnDiskStateMachine
	// Stored is the index of the last entry in a replica's state on the disk.
	Stored func(shard, replica uint64) (uint64, error)
	// Leader is called when what is published of a shard's leader changes, and a few times in the 100 ms after, also after Close. It is a hint; it must not block.
	Leader func(shard uint64)
	Logger hclog.Logger
	// SnapshotEntries is after how many entries a shard's state is snapshotted, beside Cut; 0: 10,000.
	SnapshotEntries uint64
	// KeptEntries is how much of the log is kept then; 0: all of it, so that Cut alone removes entries. However many are kept, in a busy shard they might not last while
	// another replica is sent the state, and it would have to be sent again and again.
	KeptEntries uint64
}

// A Host runs Raft replicas. It is safe for concurrent use.
type Host struct {
	c     Config
	tick  time.Duration
	nh    *dragonboat.NodeHost
	net   *raftnet.Factory
	files *files

	snapshots string // the directory below which dragonboat has those of all replicas

	starting sync.Mutex     // held while a replica is started, which writes to the disk, or stopped; taken before mu
	long     sync.WaitGroup // calls that take their time, and hold mu only to begin
	mu       sync.RWMutex   // held shared around each other call into dragonboat, exclusively to close; guards the fields below
	closed   bool
	replicas map[uint64]*started // by shard
}

type started struct {
	replica uint64
	session *client.Session
	size    size
}

// longestHeartbeat is the longest time between two heartbeats of a leader, whatever its election timeout: replicas with a shorter one must hear it in time.
// They would campaign again and again, and win as soon as another node, just started, knows no leader yet.
const longestHeartbeat = 200 * time.Millisecond

// snapshotEntries is the default of Config.SnapshotEntries. A start reads each log from its last snapshot on, whatever the state has; a snapshot is a record and some syncs.
const snapshotEntries = 10_000

// maxUnapplied is how many bytes of entries a replica has in memory, about, before it gets no more of them. A leader sends one that comes late all that it lacks.
const maxUnapplied = 128 << 20

// Tick is the Raft clock's tick for an election timeout.
func Tick(election time.Duration) time.Duration {
	return max(min(100*time.Millisecond, election/10), time.Millisecond).Truncate(time.Millisecond)
}

// withDefaults fills in what may be left out.
func (c Config) withDefaults() Config {
	if c.FS == nil {
		c.FS = raftvfs.Default
	}
	if c.Uses == nil {
		c.Uses = new(storage.Uses)
	}
	return c
}

// Open starts the host without replicas. It panics never: what dragonboat panics with becomes the error.
func Open(c Config) (h *Host, err error) {
	c = c.withDefaults()
	h = &Host{c: c, tick: Tick(c.ElectionTimeout), replicas: map[uint64]*started{}}
	nc := config.NodeHostConfig{
		NodeHostDir:         c.Dir,
		RTTMillisecond:      uint64(h.tick / time.Millisecond),
		RaftAddress:         c.Node,
		NodeHostID:          c.Node,
		DeploymentID:        deployment(c.Cluster),
		RaftEventListener:   listener{c.Leader},
		MaxSendQueueSize:    64 << 20,
		MaxReceiveQueueSize: 64 << 20,
	}
	h.files = &files{FS: c.FS, fail: c.Log.Abandon, uses: c.Uses}
	defer h.files.entered(Replica{})()
	nc.Expert.FS = h.files
	// A copy of a replica's state takes one of SnapshotShards for as long as it is sent, and a new node may be slow: some more are left for the others.
	nc.Expert.Engine = config.EngineConfig{CommitShards: 4, ApplyShards: 4, SnapshotShards: 16, CloseShards: 4}
	nc.Expert.LogDBFactory = c.Log
	nodes := registry.NewFactory()
	nodes.Logger = c.Logger
	h.net = raftnet.NewFactory(raftnet.Config{
		Transport: c.Transport,
		Self:      c.Node,
		Cluster:   c.Cluster,
		Boot:      c.Boot,
		Format:    c.Format,
		Admit:     c.Admit,
		Refused:   c.Refused,
		Resolve:   c.Resolve,
		Lacks:     h.lacks,
		MayTell:   c.Log.MayTell,
		Full:      func(shard, replica uint64) bool { return c.Log.Unapplied(shard, replica) > maxUnapplied },
		Has:       func(shard, replica, index uint64) bool { return c.Log.Committed(shard, replica) >= index },
		NoRoom:    c.NoRoom,
		Expect:    c.Log.Expect,
		Learn:     nodes.Learn,
		Bulk:      nodes.Bulk,
		Tried:     nodes.Tried,
		Closed:    c.Log.Release,
		Logger:    c.Logger,
	})
	nc.Expert.NodeRegistryFactory, nc.Expert.TransportFactory = nodes, h.net
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("open raft log in %s: %v", c.Dir, p)
		}
	}()
	if err := h.prepareDir(); err != nil {
		return nil, err
	}
	nc.Expert.Engine.ExecShards = stepWorkersOf(c.FS, c.Dir)
	if h.nh, err = dragonboat.NewNodeHost(nc); err != nil {
		if foreignLog(err) {
			err = fmt.Errorf("%w: %w", ErrForeignLog, err)
		}
		return nil, fmt.Errorf("open raft log in %s: %w", c.Dir, err)
	}
	if h.nh == nil { // it swallows panics of its own that are no errors
		return nil, fmt.Errorf("open raft log in %s: %w", c.Dir, ErrOpenFailed)
	}
	return h, nil
}

// foreignLog says whether dragonboat refused a directory for whose it is. Its errors for that cannot be named from here.
func foreignLog(err error) bool {
	for _, text := range []string{"NodeHostID changed", "deployment ID changed"} {
		if strings.Contains(err.Error(), text) {
			return true
		}
	}
	return false
}

func deployment(cluster string) uint64 {
	f := fnv.New64a()
	_, _ = f.Write([]byte(cluster))
	return max(f.Sum64(), 2) // 0 and 1 have meanings of their own
}

type listener struct{ leader func(shard uint64) }

// LeaderUpdated is called by dragonboat from one goroutine, and mostly just before it publishes the change: who looks at once may see the former
// leader still. So the hint is given again.
func (l listener) LeaderUpdated(i raftio.LeaderInfo) {
	l.leader(i.ShardID)
	for _, later := range []time.Duration{time.Millisecond, 10 * time.Millisecond, 100 * time.Millisecond} {
		time.AfterFunc(later, func() { l.leader(i.ShardID) }) // runs once
	}
}

// Start starts the replica. members are the group's first members by replica id, as its founding plan has them. known says that
// this replica ran here before; if so its log must be there. One that joins a group, see FirstJoined, needs no members: it waits until the group
// has added it. ErrBusy: the shard's former replica here is not unloaded yet. ErrErased: see Erase.
func (h *Host) Start(shard, replica uint64, members map[uint64]string, known bool) (err error) {
	h.starting.Lock()
	defer h.starting.Unlock()
	if !h.enter() {
		return ErrClosed
	}
	defer h.long.Done()
	defer h.files.entered(Replica{shard, replica})()
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("start shard %d: %v", shard, p)
		}
	}()
	if err := errors.Join(h.c.Log.CheckLast(shard, replica), h.checkState(shard, replica)); err != nil {
		return fmt.Errorf("start shard %d: %w", shard, err)
	}
	joined := replica >= FirstJoined
	if h.nh.HasNodeInfo(shard, replica) {
		members = nil
	} else if known {
		return fmt.Errorf("shard %d replica %d: %w", shard, replica, ErrDataMissing)
	}
	if joined {
		members = nil
	}
	election := max(h.c.ElectionTimeout/h.tick, 10)
	every := h.c.SnapshotEntries
	if every == 0 {
		every = snapshotEntries
	}
	kept := h.c.KeptEntries
	if kept == 0 {
		kept = math.MaxInt64
	}
	rc := config.Config{
		ReplicaID:           replica,
		ShardID:             shard,
		CheckQuorum:         true,
		PreVote:             true,
		OrderedConfigChange: true,
		ElectionRTT:         uint64(election),
		HeartbeatRTT:        max(uint64(min(election/5, longestHeartbeat/h.tick)), 1),
		SnapshotEntries:     every,
		CompactionOverhead:  kept,
		MaxInMemLogSize:     64 << 20,
		IsNonVoting:         joined, // also after it was promoted, which its log says
	}
	defer sizeQueues()()
	if err := h.nh.StartOnDiskReplica(members, joined, h.c.Machine, rc); err != nil {
		switch {
		case errors.Is(err, dragonboat.ErrShardAlreadyExist):
			err = ErrBusy
		case errors.Is(err, dragonboat.ErrReplicaRemoved):
			err = ErrErased
		}
		return fmt.Errorf("start shard %d: %w", shard, err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.replicas[shard] = &started{replica: replica, session: h.nh.GetNoOPSession(shard)}
	return nil
}

// Stop stops the shard's replica here; its data stays. It does not wait until the replica is unloaded.
func (h *Host) Stop(shard uint64) error {
	h.starting.Lock()
	defer h.starting.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	s, ok := h.replicas[shard]
	if !ok || h.closed {
		return nil
	}
	delete(h.replicas, shard)
	err := h.nh.StopReplica(shard, s.replica)
	if errors.Is(err, dragonboat.ErrShardNotFound) { // one that has applied its own removal stops by itself
		return nil
	}
	if err != nil {
		return fmt.Errorf("stop shard %d: %w", shard, err)
	}
	return nil
}

// Leader is the replica that is published as leader of the shard, 0 if none, and the term.
func (h *Host) Leader(shard uint64) (replica, term uint64) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if h.closed {
		return 0, 0
	}
	id, term, ok, err := h.nh.GetLeaderID(shard)
	if err != nil || !ok {
		return 0, term
	}
	return id, term
}

// Reaches says whether what replicas here send to those on the node arrives.
func (h *Host) Reaches(node string) bool { return h.net.Reaches(node) }

// View is what Raft publishes of the shard now, for a confirmation: where it has many voters that is costly.
func (h *Host) View(shard uint64) owner.View {
	h.mu.RLock()
	defer h.mu.RUnlock()
	v := h.leadsLocked(shard)
	if v.Self && !h.replicas[shard].size.small(v.Term) {
		v.Change = h.infoLocked(shard).ConfigChangeIndex
	}
	return v
}

// Leads is View without the last change of members.
func (h *Host) Leads(shard uint64) owner.View {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.leadsLocked(shard)
}

func (h *Host) leadsLocked(shard uint64) owner.View {
	s := h.replicas[shard]
	if h.closed || s == nil {
		return owner.View{}
	}
	id, term, ok, err := h.nh.GetLeaderID(shard)
	return owner.View{Self: err == nil && ok && id == s.replica, Term: term}
}

// manyVoters is the size from which on dragonboat may count the acknowledgement of a removed voter so that it matters: with one of four removed, the
// leader and that one are half of the four and yet a majority of the three, while the other two may have elected another leader. A smaller group that a
// leader has read the members of in its term grows only by its own steps, or by one that a former leader left behind, which is one too few.
const manyVoters = 4

// infoLocked is what dragonboat publishes of the shard's replica here. Asking for it looks at all shards, so small groups that do not change go without.
func (h *Host) infoLocked(shard uint64) dragonboat.ShardInfo {
	for _, i := range h.nh.GetNodeHostInfo(dragonboat.NodeHostInfoOption{SkipLogInfo: true}).ShardInfoList {
		if i.ShardID == shard {
			return i
		}
	}
	return dragonboat.ShardInfo{}
}

// lostAfter is how long Close waits for dragonboat once one of its workers may have ended.
const lostAfter = 3 * time.Second

// Close stops all replicas and the host. Requests under way end with ErrOutcomeUnknown. It is idempotent. Where the log, or one of
// dragonboat's own files, could not be read or written it returns ErrLogLost, with goroutines and files left until the process ends.
func (h *Host) Close() error {
	h.mu.Lock()
	if h.closed {
		h.mu.Unlock()
		return nil
	}
	h.closed = true
	h.mu.Unlock()
	done := make(chan error, 1)
	go func() { done <- h.close() }() // stops when dragonboat has; Close waits for it unless the log is stuck
	select {
	case err := <-done:
		return err
	case <-h.c.Log.Stuck():
	}
	t := time.NewTimer(lostAfter)
	defer t.Stop()
	select {
	case err := <-done: // what ended was none of its workers, but a goroutine of ours that received a snapshot
		return err
	case <-t.C:
		return ErrLogLost
	}
}

func (h *Host) close() (err error) {
	h.long.Wait()
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("close raft host: %v", p)
		}
	}()
	h.nh.Close()
	return nil
}

// Wait returns when the goroutines that accept connections have ended: call it after the host and its transport were closed.
func (h *Host) Wait() { h.net.Wait() }
