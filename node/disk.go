package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/raftlog"
	"github.com/oarlock/oarlock/node/internal/storage"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// errStalled is the reason why a node with a stalled disk claims no shards and transfers its
// leaderships.
var errStalled = errors.New("the disk stalls")

// stallLooks is the number of disk checks per StallTimeout.
const stallLooks = 10

// watchDisk keeps the node from owning any shard while a write or sync of its database hangs. It
// runs until ctx ends.
//
// A hung disk causes no errors. Raft operations that need no disk, such as confirming a leader,
// still succeed, so the node would otherwise keep shards to which nothing can be written. This
// function must use only memory, never the disk.
func (n *Node) watchDisk(ctx context.Context) {
	t := time.NewTicker(n.c.StallTimeout / stallLooks)
	defer t.Stop()
	watch := newStallWatch(n.c.StallTimeout)
	var warned time.Time
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		took := n.diskWaits()
		if took > n.c.ElectionTimeout/2 && time.Since(warned) > time.Minute {
			warned = time.Now()
			n.logAside(func() { n.log.Warn("disk is slow", "took", took) })
		}
		stalls := watch.look(time.Now(), took)
		if n.disk.stalled.Swap(stalls) == stalls {
			continue
		}
		if stalls {
			n.stats.diskStalls.Add(1)
			n.endOwnerships()
		}
		for _, g := range n.cluster.Load().groups {
			// Wake the watchers, so that they switch to a remote replica or back to the local one.
			g.feed.all(0, 0)
		}
		err := n.net.gossip.Update(func(r *membership.Record) { r.Stalled = stalls })
		n.logAside(func() { // Log asynchronously, because the log may be on the same disk.
			switch {
			case err != nil:
				n.log.Warn("cannot tell the others of the disk", "stalls", stalls, "err", err)
			case stalls:
				n.log.Error("disk stalls: this node owns nothing until it goes on", "took", took)
			default:
				n.log.Warn("disk goes on")
			}
		})
	}
}

// A stallWatch distinguishes a hung disk from a process that was paused, for example by SIGSTOP or
// CPU starvation. A process that resumes also finds a write that began long ago and whose end has
// not been recorded yet.
type stallWatch struct {
	// limit is how long a write may take. The disk is checked several times within it.
	limit  time.Duration
	last   time.Time // time of the last check
	woke   time.Time // time of the last check that ran late
	stalls bool      // result of the last check
}

func newStallWatch(limit time.Duration) *stallWatch {
	return &stallWatch{limit: limit, last: time.Now()}
}

// look reports whether the disk is stalled, given how long its oldest pending write has taken.
// After a check that ran late, no new stall is reported for the length of the limit.
func (w *stallWatch) look(now time.Time, took time.Duration) bool {
	if now.Sub(w.last) > w.limit/2 {
		w.woke = now
	}
	w.last = now
	w.stalls = took > w.limit && (w.stalls || now.Sub(w.woke) > w.limit)
	return w.stalls
}

// diskWaits returns how long the oldest pending write has been waiting for the disk.
func (n *Node) diskWaits() time.Duration {
	var waits time.Duration
	if n.home != nil {
		waits = n.home.writes.Waits()
	}
	if n.disk.log != nil {
		waits = max(waits, n.disk.log.Waits())
	}
	return waits
}

// endOwnerships ends all ownerships of this node. Any ownership that begins concurrently sees the
// stalled flag.
func (n *Node) endOwnerships() {
	for _, g := range n.cluster.Load().groups {
		if l := g.here(); l != nil {
			if o := l.own.Load(); o != nil {
				o.end(ErrLost)
			}
		}
	}
}

// yield transfers the shard's leadership to a node whose disk works, as far as Raft can do that
// without the local disk, and waits briefly for the transfer.
func (l *local) yield(ctx context.Context) {
	l.unable.failed(errStalled)
	if l.giveAway(errStalled) {
		l.unable.asked()
		l.awaitGone(ctx, l.g.n.c.ElectionTimeout*11/10)
	}
}

const (
	// cutEvery is how often the Raft logs are compacted while the disk is nearly full, and how
	// often the space of compacted entries is reclaimed.
	cutEvery = time.Minute
	// cutKeeps is the number of bytes that such a compaction leaves of each log. A replica that is
	// being copied or restarted in the meantime needs them.
	cutKeeps  = 4 << 20
	spaceLook = time.Second
	// lowSpace is the number of free bytes below which a disk is nearly full. A small disk uses a
	// twentieth of its size instead. The margin is enough for the work that continues, and to
	// notice the shortage in time.
	lowSpace = 256 << 20
)

// watchSpace tracks whether the disk is nearly full, until ctx ends.
//
// A node fails when its disk is full. Before that, its shards reject new records, while operations
// that free space and those needed by leases, locks and sessions continue. The Raft logs are also
// compacted, because they only serve replicas that were absent and may be larger than the state.
func (n *Node) watchSpace(ctx context.Context) {
	t := time.NewTicker(spaceLook)
	defer t.Stop()
	cut := time.Duration(0) // earliest time of the next compaction
	for {
		use := n.disk.log.Uses().Begin()
		u, err := n.env.FS.GetDiskUsage(n.c.Dir)
		use.End()
		if err == nil { // On an error the usage is unknown.
			n.noteSpace(u)
			n.gossipSpace()
			if now := n.env.Clock.Now(); n.disk.low.Load() && now >= cut {
				cut = now + cutEvery
				n.cutLogs(fullAt(u))
			}
		}
		n.noteNeeded()
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
	}
}

// fullAt returns the number of free bytes below which the disk is nearly full.
func fullAt(u vfs.DiskUsage) uint64 { return min(lowSpace, u.TotalBytes/20) }

// cutLogs compacts the local Raft logs in the background, so that together they keep at most a
// quarter of the given low-space threshold.
func (n *Node) cutLogs(least uint64) {
	groups := n.cluster.Load().groups
	keeps := min(cutKeeps, least/8/uint64(len(groups))) // Compaction leaves up to twice this size.
	n.life.tasks.spawn(func() {                         // The goroutine stops when it is done or the node ends.
		for _, g := range groups {
			if l := g.here(); l != nil {
				if err := n.disk.host.CutTo(n.life.ctx, g.id, l.replica, keeps); err != nil {
					n.aside().Debug("raft log was not cut", "shard", g.id, "err", err)
				}
			}
		}
	})
}

// reclaim periodically frees the disk space of compacted Raft log entries, until ctx ends.
func (n *Node) reclaim(ctx context.Context, log *raftlog.Log) {
	for sleep(ctx, cutEvery) {
		// The store reports a failed disk itself.
		if err := log.Reclaim(ctx); err != nil && ctx.Err() == nil {
			n.aside().Debug("space of raft log was not given back", "err", err)
		}
	}
}

// noteSpace records and logs when the disk becomes nearly full, and when its free space is again a
// quarter above that threshold.
func (n *Node) noteSpace(u vfs.DiskUsage) {
	least := fullAt(u)
	if n.disk.low.Load() {
		least += least / 4
	}
	low := u.AvailBytes < least
	if n.disk.low.Swap(low) == low {
		return
	}
	n.logAside(func() { // Log asynchronously, because the other nodes have yet to be notified.
		if low {
			n.log.Error("disk is nearly full: shards that this node owns take no more records: make room", "count", u.AvailBytes)
		} else {
			n.log.Warn("disk has room again", "count", u.AvailBytes)
		}
	})
}

// gossipSpace announces through gossip whether this node's disk is nearly full.
func (n *Node) gossipSpace() {
	low := n.disk.low.Load()
	if n.net.gossip.Self().Low == low {
		return
	}
	if err := n.net.gossip.Update(func(r *membership.Record) { r.Low = low }); err != nil {
		n.logAside(func() { n.log.Warn("cannot tell the others of the disk", "err", err) })
	}
}

// noteNeeded marks the shards that write to a nearly full disk that some shard needs for its
// quorum. The marked shards reject new records, even those that could do without that disk, because
// once the disk is full its node fails with all of its replicas.
func (n *Node) noteNeeded() {
	groups, needed := n.cluster.Load().groups, map[string]bool{}
	for _, g := range groups {
		for _, node := range neededLow(g.set.Load().ReplicaSet, n.net.gossip.Member) {
			needed[node] = true
		}
	}
	for _, g := range groups {
		full := slices.ContainsFunc(g.present(), func(r *wire.Replica) bool { return needed[r.GetNode()] })
		if g.full.Swap(full) != full && full {
			n.logAside(func() {
				n.log.Warn("a majority needs a disk that is nearly full: the shard takes no more records", "shard", g.id)
			})
		}
	}
}

// neededLow returns the nodes of the set whose disks are nearly full, if the shard might have no
// quorum without them. Leaving replicas vote until the new ones have caught up, and the actual
// voters are not known here, so every unavailable replica counts as a lost voter.
func neededLow(set *wire.ReplicaSet, member func(node string) (membership.Member, bool)) (low []string) {
	sound := len(set.GetReplicas())
	for _, r := range presentIn(set) {
		switch m, ok := member(r.GetNode()); {
		case !ok || m.State != membership.Alive:
			sound--
		case m.Low:
			low = append(low, r.GetNode())
			sound--
		}
	}
	if sound > len(set.GetReplicas())/2 {
		return nil
	}
	return low
}

// lacksSpace reports whether the shard writes to a nearly full disk: either this node's, or one
// that is needed for a quorum.
func (g *group) lacksSpace() bool { return g.n.disk.low.Load() || g.full.Load() }

// noSpace reports whether op must be rejected because it adds records to a nearly full disk, either
// the owner's or one that is needed for a quorum. A retry of a completed operation is not rejected,
// because it has a stored result. Neither is a write to the shard map, which may move replicas off
// the disk.
func (o *ownership) noSpace(op *fsmpb.Op) bool {
	if !o.l.g.lacksSpace() || o.l.g.id == 0 || !adds(op) {
		return false
	}
	_, done := o.l.machine.Load().Result(fsm.Token(op.GetSession()), op.GetSeq())
	return !done
}

// adds reports whether op may add records or make them larger.
func adds(op *fsmpb.Op) bool {
	switch k := op.GetKind().(type) {
	case *fsmpb.Op_Put, *fsmpb.Op_CompareAndSwap, *fsmpb.Op_Add:
		return true
	case *fsmpb.Op_Txn:
		return slices.ContainsFunc(slices.Concat(k.Txn.GetThen(), k.Txn.GetElse()), func(x *fsmpb.TxnOp) bool { return x.GetPut() != nil || x.GetAdd() != nil })
	}
	return false
}

// diskError is a disk error that already names its remedy.
type diskError struct{ error }

// Unwrap returns the underlying error.
func (e diskError) Unwrap() error { return errors.Unwrap(e.error) }

// mendDisk adds the data directory and a remedy to a disk error. It returns other errors unchanged.
func (c Config) mendDisk(err error) error {
	var mend string
	switch {
	case errors.As(err, new(diskError)):
		return err
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		mend = "is on a full disk: make room and start the node again"
	case errors.Is(err, syscall.EROFS):
		mend = "is on a disk that is read-only: see why, and start the node again when it can be written"
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		mend = "cannot be used while no file descriptor is left: raise the limit (ulimit -n) and start the node again"
	case errors.Is(err, syscall.EIO):
		// Data that a failed sync left in memory remains readable until the machine restarts, so
		// the same directory must not be trusted again.
		mend = "is on a disk that fails: start the node with an empty directory on a sound one, while the other nodes have its data. If several nodes fail like this, delete nothing, and restart their machines"
	case errors.Is(err, storage.ErrDamaged), pebble.IsCorruptionError(err):
		mend = "is damaged, or on a disk that loses what was synced: restore the whole directory as its node left it, never an older copy, or give an empty one to start as a new node, while the other nodes have its data"
	case errors.Is(err, raft.ErrWentBack):
		// The node may have voted and acknowledged more entries since that state.
		mend = "is an older copy, or on a disk that loses what was synced: start the node with an empty directory, while the other nodes have its data"
	default:
		return err
	}
	return diskError{fmt.Errorf("Config.Dir = %q %s: %w", c.Dir, mend, err)}
}
