package raftnet

import (
	"math"
	"net"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"

	"github.com/oarlock/oarlock/transport"
)

// Config is what a Factory needs. All fields but Boot, Lacks, Full, Expect, Has, NoRoom, Bulk, Tried, MayTell, Admit, Refused, Learn, Closed and Logger are required.
type Config struct {
	Transport transport.Transport
	Self      string // this node's UUID
	Boot      Boot   // this process of it
	Cluster   string // the cluster's UUID; connections of any other are refused
	Format    uint32 // the cluster's format version, told to peers for their logs
	// Resolve gives the present address of a node, or false if it is unknown. It is called at each dial and twice a second for
	// each connection; it must not block.
	Resolve func(node string) (addr string, ok bool)
	// Learn, if set, is told from which node a replica's messages arrive, and dragonboat is not. It must not block. If it is
	// nil, dragonboat adds the replica to its registry itself.
	Learn func(shard, replica uint64, node string)
	// Lacks, if set, says whether the log of a replica of this node lacks the entry at index, which the replica has acknowledged. dragonboat
	// panics over the heartbeat that tells so, and does not get it then. It must not block.
	Lacks func(shard, replica, index uint64) bool
	// MayTell, if set, is the last entry that a replica of this node may report as committed to another one, to. dragonboat's leader tells that before it has saved it: learners
	// of a group with one voter would have what that can lose, and a voter that is removed would stop while the leader may need its vote once more. They hear it later
	// instead, or are ended by their node, which asks the group. It must not block.
	MayTell func(shard, replica, to uint64) uint64
	// Full, if set, says that a replica of this node has so many entries to apply that it gets no more for now. It must not block.
	Full func(shard, replica uint64) bool
	// Expect, if set, is told that a replica of this node is about to get entries. It must not block.
	Expect func(shard, replica uint64)
	// Has, if set, says whether a replica of this node has committed the entry at index. dragonboat does nothing with a snapshot from before, and leaves it on the disk
	// until the next start: it does not get that. It must not block.
	Has func(shard, replica, index uint64) bool
	// NoRoom, if set, says that the disk has no room for a snapshot that arrives: it is refused, and the sender tries again. It is asked before each chunk is taken.
	NoRoom func(a Arrival) bool
	// Bulk, if set, is told that a replica on another node is being sent much, and that its messages should keep off the connection of the others. It must not block.
	Bulk func(shard, replica uint64)
	// Tried, if set, is told that a snapshot to a target has ended, whether it arrived or not. It must not block.
	Tried func(target string)
	// Admit, if set, says whether a process may speak for a node, see membership.Membership.Admit. It is asked at each hello and for
	// each batch and chunk; it must not block.
	Admit func(node string, b Boot) bool
	// Refused, if set, is told that the node peer knows another process of this node: this one runs in a copied directory and
	// must stop. It must not block.
	Refused func(peer string)
	// Closed, if set, is called when a Net is closed: dragonboat has stopped its replicas then, and nothing that it does reaches anybody.
	Closed func()
	Logger hclog.Logger // nil: silent
}

// A Factory makes dragonboat's transport. It is safe for concurrent use.
type Factory struct {
	c     Config
	count counters
	lines lineLimit
	loops sync.WaitGroup // goroutines that accept
	asked asked
	net   atomic.Pointer[Net] // the last one made
}

var _ config.TransportFactory = (*Factory)(nil)

// NewFactory returns a factory. It starts nothing; the Net that Create makes does, when dragonboat starts it.
func NewFactory(c Config) *Factory {
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	if c.Lacks == nil {
		c.Lacks = func(uint64, uint64, uint64) bool { return false }
	}
	if c.MayTell == nil {
		c.MayTell = func(uint64, uint64, uint64) uint64 { return math.MaxUint64 }
	}
	if c.Full == nil {
		c.Full = func(uint64, uint64) bool { return false }
	}
	if c.Expect == nil {
		c.Expect = func(uint64, uint64) {}
	}
	if c.Has == nil {
		c.Has = func(uint64, uint64, uint64) bool { return false }
	}
	if c.NoRoom == nil {
		c.NoRoom = func(Arrival) bool { return false }
	}
	if c.Bulk == nil {
		c.Bulk = func(uint64, uint64) {}
	}
	if c.Tried == nil {
		c.Tried = func(string) {}
	}
	if c.Admit == nil {
		c.Admit = func(string, Boot) bool { return true }
	}
	if c.Refused == nil {
		c.Refused = func(string) {}
	}
	if c.Closed == nil {
		c.Closed = func() {}
	}
	return &Factory{c: c}
}

// Create is called by dragonboat while its NodeHost starts.
func (f *Factory) Create(c config.NodeHostConfig, messages raftio.MessageHandler, chunks raftio.ChunkHandler) raftio.ITransport {
	n := newNet(f, c.GetDeploymentID(), messages, chunks)
	f.net.Store(n)
	return n
}

// Validate accepts what may stand as a NodeHost's address: a node's UUID, or host:port.
func (f *Factory) Validate(addr string) bool {
	if isUUID(addr) {
		return true
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" {
		return false
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return err == nil && n > 0
}

// Wait returns when nothing that the factory made accepts connections any more. Close of a Net waits for its own part, so Wait
// matters only where a NodeHost was given up without it; then the transport must be closed first.
func (f *Factory) Wait() { f.loops.Wait() }

// Stats returns the counters since the factory was made.
func (f *Factory) Stats() Stats { return f.count.stats() }

// Reaches says whether a connection for messages to the node stands, on which it has answered within some seconds.
func (f *Factory) Reaches(node string) bool {
	n := f.net.Load()
	if n == nil {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.reached[node] > 0
}

// isUUID accepts the canonical form only: a UUID is compared as a string everywhere.
func isUUID(s string) bool { return len(s) == 36 && uuid.Validate(s) == nil }
