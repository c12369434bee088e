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

// errStalled is why a node claims nothing, and gives away what it leads.
var errStalled = errors.New("the disk stalls")

// stallLooks is how often within StallTimeout the node looks whether its disk goes on.
const stallLooks = 10

// watchDisk keeps the node from owning anything while a write or sync of its database hangs, until ctx ends. A hanging disk fails nothing: what Raft
// needs no disk for, such as to confirm a leader, goes on, and this node would keep shards in which nothing can be written. All that is
// looked at and done here is in memory.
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
			g.feed.all(0, 0) // who waits for changes looks elsewhere, or here again
		}
		err := n.net.gossip.Update(func(r *membership.Record) { r.Stalled = stalls })
		n.logAside(func() { // the log may be on the same disk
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

// A stallWatch tells a disk that hangs from a process that was stopped, as by SIGSTOP or for want of a processor: that one finds a write that began long ago,
// and has not yet noted its end.
type stallWatch struct {
	limit  time.Duration // that a write may take; there are stallLooks in it
	last   time.Time     // when it was looked
	woke   time.Time     // when a look came late
	stalls bool          // what the last look found
}

func newStallWatch(limit time.Duration) *stallWatch {
	return &stallWatch{limit: limit, last: time.Now()}
}

// look says whether the disk hangs, on which the oldest write has been under way for took. For limit after a look that came late no new stall is believed.
func (w *stallWatch) look(now time.Time, took time.Duration) bool {
	if now.Sub(w.last) > w.limit/2 {
		w.woke = now
	}
	w.last = now
	w.stalls = took > w.limit && (w.stalls || now.Sub(w.woke) > w.limit)
	return w.stalls
}

// diskWaits is for how long the disk has kept the oldest write waiting that is under way.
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

// endOwnerships ends all ownerships of this node. Those that begin meanwhile see stalled.
func (n *Node) endOwnerships() {
	for _, g := range n.cluster.Load().groups {
		if l := g.here(); l != nil {
			if o := l.own.Load(); o != nil {
				o.end(ErrLost)
			}
		}
	}
}

// yield gives the shard's leadership to a node whose disk works, as far as Raft can do so without this one's, and waits a while for that.
func (l *local) yield(ctx context.Context) {
	l.unable.failed(errStalled)
	if l.giveAway(errStalled) {
		l.unable.asked()
		l.awaitGone(ctx, l.g.n.c.ElectionTimeout*11/10)
	}
}

const (
	cutEvery  = time.Minute // how often the Raft logs are cut while the disk is nearly full, and the space of what was cut is reclaimed
	cutKeeps  = 4 << 20     // bytes that such a cut leaves of each: a replica that is copied or restarted meanwhile needs them
	spaceLook = time.Second
	lowSpace  = 256 << 20 // bytes left, or a twentieth of a small disk: enough for what goes on, and to notice it in time
)

// watchSpace notes whether the disk is nearly full, until ctx ends. A node whose disk is full fails; before that its shards take no more records, while
// all that frees space, and what leases, locks and sessions need, goes on. Raft's logs are cut then: they are for replicas that were away, and may be larger than the state.
func (n *Node) watchSpace(ctx context.Context) {
	t := time.NewTicker(spaceLook)
	defer t.Stop()
	cut := time.Duration(0) // when they may be cut again
	for {
		use := n.disk.log.Uses().Begin()
		u, err := n.env.FS.GetDiskUsage(n.c.Dir)
		use.End()
		if err == nil { // else it is not known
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

// fullAt is how little room makes a disk nearly full.
func fullAt(u vfs.DiskUsage) uint64 { return min(lowSpace, u.TotalBytes/20) }

// cutLogs cuts the Raft logs here, in the background, so that all together keep a quarter of least at the most.
func (n *Node) cutLogs(least uint64) {
	groups := n.cluster.Load().groups
	keeps := min(cutKeeps, least/8/uint64(len(groups))) // CutTo leaves up to twice that
	n.life.tasks.spawn(func() {                         // stops when it is done, or with the node
		for _, g := range groups {
			if l := g.here(); l != nil {
				if err := n.disk.host.CutTo(n.life.ctx, g.id, l.replica, keeps); err != nil {
					n.aside().Debug("raft log was not cut", "shard", g.id, "err", err)
				}
			}
		}
	})
}

// reclaim has the space of what was cut off the Raft logs given back, until ctx ends.
func (n *Node) reclaim(ctx context.Context, log *raftlog.Log) {
	for sleep(ctx, cutEvery) {
		if err := log.Reclaim(ctx); err != nil && ctx.Err() == nil { // a disk that has failed is reported by the store
			n.aside().Debug("space of raft log was not given back", "err", err)
		}
	}
}

// noteSpace logs when the disk becomes nearly full, and when it has a quarter more room than that again.
func (n *Node) noteSpace(u vfs.DiskUsage) {
	least := fullAt(u)
	if n.disk.low.Load() {
		least += least / 4
	}
	low := u.AvailBytes < least
	if n.disk.low.Swap(low) == low {
		return
	}
	n.logAside(func() { // the others are yet to be told
		if low {
			n.log.Error("disk is nearly full: shards that this node owns take no more records: make room", "count", u.AvailBytes)
		} else {
			n.log.Warn("disk has room again", "count", u.AvailBytes)
		}
	})
}

// gossipSpace tells the others whether this node's disk is nearly full.
func (n *Node) gossipSpace() {
	low := n.disk.low.Load()
	if n.net.gossip.Self().Low == low {
		return
	}
	if err := n.net.gossip.Update(func(r *membership.Record) { r.Low = low }); err != nil {
		n.logAside(func() { n.log.Warn("cannot tell the others of the disk", "err", err) })
	}
}

// noteNeeded notes which shards write to a disk that is nearly full and that some shard needs for its majority. They take no more records, also those that could do without that
// disk: once it is full its node ends, with all its replicas.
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

// neededLow are the nodes of the set whose disks are nearly full, if the shard could have no majority without them. Those that leave vote until the new ones have caught up, and
// who does is not known here: each one that is lost counts as a voter.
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

// lacksSpace says whether the shard writes to a disk that is nearly full: this node's, or one that is needed.
func (g *group) lacksSpace() bool { return g.n.disk.low.Load() || g.full.Load() }

// noSpace says whether op is refused because it adds records to a disk that is nearly full: that of the owner, or one that is needed. A copy of one that was done
// is not: it has an answer. Neither is the shard map, since it may lead replicas off the disk.
func (o *ownership) noSpace(op *fsmpb.Op) bool {
	if !o.l.g.lacksSpace() || o.l.g.id == 0 || !adds(op) {
		return false
	}
	_, done := o.l.machine.Load().Result(fsm.Token(op.GetSession()), op.GetSeq())
	return !done
}

// adds says whether op may add records or make them larger.
func adds(op *fsmpb.Op) bool {
	switch k := op.GetKind().(type) {
	case *fsmpb.Op_Put, *fsmpb.Op_CompareAndSwap, *fsmpb.Op_Add:
		return true
	case *fsmpb.Op_Txn:
		return slices.ContainsFunc(slices.Concat(k.Txn.GetThen(), k.Txn.GetElse()), func(x *fsmpb.TxnOp) bool { return x.GetPut() != nil || x.GetAdd() != nil })
	}
	return false
}

// diskError is an error that mendDisk has explained.
type diskError struct{ error }

// Unwrap returns what is explained.
func (e diskError) Unwrap() error { return errors.Unwrap(e.error) }

// mendDisk adds to an error of the disk whose it is and what to do. Others it returns as they are.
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
		// What a failed sync left in memory reads well until the machine restarts, so the same directory must not be trusted.
		mend = "is on a disk that fails: start the node with an empty directory on a sound one, while the other nodes have its data. If several nodes fail like this, delete nothing, and restart their machines"
	case errors.Is(err, storage.ErrDamaged), pebble.IsCorruptionError(err):
		mend = "is damaged, or on a disk that loses what was synced: restore the whole directory as its node left it, never an older copy, or give an empty one to start as a new node, while the other nodes have its data"
	case errors.Is(err, raft.ErrWentBack):
		// It may have voted, and acknowledged more, since.
		mend = "is an older copy, or on a disk that loses what was synced: start the node with an empty directory, while the other nodes have its data"
	default:
		return err
	}
	return diskError{fmt.Errorf("Config.Dir = %q %s: %w", c.Dir, mend, err)}
}
