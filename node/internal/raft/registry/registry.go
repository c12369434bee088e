package registry

import (
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftio"
)

// ErrUnknownReplica reports that the node of a replica is not known yet.
var ErrUnknownReplica = errors.New("registry: node of replica unknown")

// maxLearned bounds how many entries peers can make the registry store. It is far above what a
// cluster needs, because an entry is learned only while a replica's log has not named its peers.
const maxLearned = 1 << 16

// A Factory makes the registry of one NodeHost and feeds it what is learned from messages. The zero
// value works. It is safe for concurrent use once Logger and Wall are set.
type Factory struct {
	Logger hclog.Logger     // nil: silent
	Wall   func() time.Time // the date as dragonboat reads it; nil: time.Now

	mu  sync.Mutex // guards reg
	reg *Registry
}

var _ config.NodeRegistryFactory = (*Factory)(nil)

// NewFactory returns a factory without a logger.
func NewFactory() *Factory { return &Factory{} }

// Create is called by dragonboat when its NodeHost starts. It ignores the number of connections per
// node over which dragonboat would spread the shards; see Resolve. valid distinguishes node UUIDs
// from other strings, and nil accepts all. A second call replaces the registry that Learn feeds.
// Create never returns an error.
func (f *Factory) Create(_ string, _ uint64, valid config.TargetValidator) (raftio.INodeRegistry, error) {
	logger := f.Logger
	if logger == nil {
		logger = hclog.NewNullLogger()
	}
	wall := f.Wall
	if wall == nil {
		wall = time.Now
	}
	r := &Registry{valid: valid, logger: logger, wall: wall, nodes: map[raftio.NodeInfo]entry{}}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reg = r
	return r, nil
}

// made is the registry, nil before Create.
func (f *Factory) made() *Registry {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.reg
}

// Learn notes that a message of the replica arrived from node, a UUID that the connection has
// verified. It does nothing before Create or if the replica's node is already known. It does not
// block.
func (f *Factory) Learn(shard, replica uint64, node string) {
	if r := f.made(); r != nil {
		r.learn(shard, replica, node)
	}
}

// bulkTime is how long a replica's messages stay off the shared connection after a large transfer.
const bulkTime = time.Minute

// Bulk notes that a large amount of data is being sent to a replica. It does nothing before Create,
// and does not block.
func (f *Factory) Bulk(shard, replica uint64) {
	r := f.made()
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	at := raftio.GetNodeInfo(shard, replica)
	if e, ok := r.nodes[at]; ok {
		e.bulk = time.Now().Add(bulkTime)
		r.nodes[at] = e
	}
}

// Tried notes that a snapshot to a target has ended, whether it arrived or not. It changes nothing
// before Create. It does not block.
func (f *Factory) Tried(target string) {
	r := f.made()
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.date()
	for at, e := range r.nodes {
		if e.target == target {
			// An earlier one may have failed before the clock was set back.
			e.tried = max(e.tried, now)
			r.nodes[at] = e
		}
	}
}

// A Registry maps (shard, replica) to the UUID of a node. It is safe for concurrent use and never
// blocks.
type Registry struct {
	valid  config.TargetValidator
	logger hclog.Logger
	wall   func() time.Time

	mu      sync.RWMutex // guards the fields below
	nodes   map[raftio.NodeInfo]entry
	learned int
	renewed int // number of renewed targets, so that none is reused
}

var _ raftio.INodeRegistry = (*Registry)(nil)

type entry struct {
	node, target string
	learned      bool
	bulk         time.Time // until then its messages use the bulk connection
	tried        int64     // latest wall time at which a snapshot to the target ended, or 0
}

// Close does nothing; it is there for dragonboat.
func (r *Registry) Close() error { return nil }

// Add records, with the authority of a log, that node runs the replica. It replaces a learned
// entry. If an earlier Add named another node, the call is logged and ignored. A replica ID belongs
// to one node forever, so one of the two logs is wrong, and misdirecting the replica's messages
// would be worse than losing them.
func (r *Registry) Add(shard, replica uint64, node string) {
	if !r.accepts(node) {
		r.logger.Error("log names a node that is no UUID", "shard", shard, "replica", replica, "node", node)
		return
	}
	at := raftio.GetNodeInfo(shard, replica)
	r.mu.Lock()
	old, known := r.nodes[at]
	if known && !old.learned {
		r.mu.Unlock()
		if old.node != node {
			r.logger.Error("log names two nodes for one replica", "shard", shard, "replica", replica, "node", old.node, "peer", node)
		}
		return
	}
	if known {
		r.learned--
	}
	r.nodes[at] = entry{node: node, target: target(node, at)}
	r.mu.Unlock()
	if known && old.node != node {
		r.logger.Warn("messages of a replica came from a node that does not run it", "shard", shard, "replica", replica, "node", node, "peer", old.node)
	}
}

// Remove forgets the replica.
func (r *Registry) Remove(shard, replica uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.removeLocked(raftio.GetNodeInfo(shard, replica))
}

// RemoveShard forgets all replicas of the shard.
func (r *Registry) RemoveShard(shard uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for at := range r.nodes {
		if at.ShardID == shard {
			r.removeLocked(at)
		}
	}
}

// Resolve returns a replica's target, from which Node extracts the node's UUID, and the key of the
// connection to use. It returns ErrUnknownReplica until Add or Learn has named the node.
//
// The key is the UUID, so that the messages of all shards to a node are batched. Replicas that are
// receiving bulk data share a second connection, so that they do not delay heartbeats.
//
// Shards never share a target, because dragonboat has a circuit breaker for each target and one
// failed snapshot would block the messages of all shards. A replica gets a new target after the
// clock was set back; see renew.
func (r *Registry) Resolve(shard, replica uint64) (target, key string, err error) {
	at := raftio.GetNodeInfo(shard, replica)
	r.mu.RLock()
	e, ok := r.nodes[at]
	r.mu.RUnlock()
	if !ok {
		// Not wrapped: dragonboat asks per message and checks only for nil.
		return "", "", ErrUnknownReplica
	}
	if e.tried != 0 && r.date() < e.tried {
		e = r.renew(at, e)
	}
	if !e.bulk.IsZero() && time.Now().Before(e.bulk) {
		return e.target, e.node + "/bulk", nil
	}
	return e.target, e.node, nil
}

// renew gives the replica whose entry was old a new target, and with it a fresh circuit breaker.
// After a failed snapshot, dragonboat holds back the replica's messages for a second, measured by
// the wall clock. If the clock were set back by an hour, the replica would hear nothing for an
// hour.
func (r *Registry) renew(at raftio.NodeInfo, old entry) entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, ok := r.nodes[at]
	if !ok {
		return old // it was removed a moment ago
	}
	if e.target == old.target { // otherwise another goroutine has renewed it
		r.renewed++
		e.target, e.tried = target(e.node, at)+"/"+strconv.Itoa(r.renewed), 0
		r.nodes[at] = e
	}
	return e
}

// date reads the wall clock. The value is used only for comparison with the times that dragonboat's
// circuit breakers have stored.
func (r *Registry) date() int64 { return r.wall().UnixNano() }

// learn is Add with the authority of a message. The read lock is enough for nearly every call.
func (r *Registry) learn(shard, replica uint64, node string) {
	at := raftio.GetNodeInfo(shard, replica)
	r.mu.RLock()
	_, known := r.nodes[at]
	r.mu.RUnlock()
	if known || !r.accepts(node) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, known := r.nodes[at]; known || r.learned >= maxLearned {
		return
	}
	r.learned++
	r.nodes[at] = entry{node: node, target: target(node, at), learned: true}
}

func (r *Registry) removeLocked(at raftio.NodeInfo) {
	if e, ok := r.nodes[at]; ok && e.learned {
		r.learned--
	}
	delete(r.nodes, at)
}

func (r *Registry) accepts(node string) bool { return r.valid == nil || r.valid(node) }

// target returns a replica's target. It includes the replica ID, so that a new replica on the same
// node is unaffected by snapshots sent to the former one.
func target(node string, at raftio.NodeInfo) string {
	return node + "/" + strconv.FormatUint(at.ShardID, 10) + "/" + strconv.FormatUint(at.ReplicaID, 10)
}

// Node is the UUID of the node that a target is on.
func Node(target string) string {
	node, _, _ := strings.Cut(target, "/")
	return node
}
