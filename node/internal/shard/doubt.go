package shard

import (
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/cluster/fitness"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A Doubt is a finding that speaks against copying a replica. The highest applies.
type Doubt int

// The doubts. Their numbers are part of the protocol.
const (
	NoDoubt      Doubt = iota
	Undecided          // The replica differs from another, and no majority shows which is right.
	DamagedFiles       // A read of the replica may fail.
	Outvoted           // The replica differs from the majority.
)

// String returns a clause about the node, or "" for NoDoubt.
func (d Doubt) String() string {
	return [...]string{
		Undecided:    "its copy differs from another copy",
		DamagedFiles: "its files are damaged",
		Outvoted:     "its copy differs from the majority",
	}[d]
}

// Doubt returns what the checks for damage have found about the local replica. It does not block.
func (local *Local) Doubt() Doubt { return local.doubt(local.ID) }

// yieldFor is how long a replica leaves the shard to other owners after it has withheld its state, or
// has met damage.
const yieldFor = time.Minute

// A withholding has the times at which a leader first and last refused to send its state in a term.
type withholding struct {
	term        uint64
	first, last time.Time
}

// withholdsState reports whether this leader should leave it to another voter to send the state. A doubtful
// state would spread its damage, and two wrong copies outvote a good copy. Without a better source the
// state is sent anyway, because the shard may need the receiver for its quorum. A voter that is stopping or
// being replaced counts as a source, because it may have the last good copy.
func (rep *Replica) withholdsState() bool {
	doubt := rep.local.Doubt()
	if doubt == NoDoubt {
		return false
	}
	now := time.Now()
	w := withholding{term: rep.View().Term, first: now, last: now}
	if earlier := rep.withheld.Load(); earlier != nil && earlier.term == w.term {
		w.first = earlier.first
	}
	isBetterSource := func(r *wire.Replica) bool {
		m, _ := rep.peers.Gossip.Member(r.GetNode())
		if !rep.peers.Alive(m.ID) || fitness.HasDamage(m) && doubt != Outvoted {
			return false
		}
		// A new leader may not have heard from the voter yet.
		return min(now.Sub(w.first), now.Sub(rep.raft.InSyncAt(rep.local.ID, r.GetId(), w.term))) <= rep.lagLimit()
	}
	if !slices.ContainsFunc(rep.otherVoters(), isBetterSource) {
		return false
	}
	if w.first.Equal(now) {
		rep.rt.Log.Warn("leaving it to another replica to send the shard's state", "shard", rep.local.ID, "reason", doubt.String())
	}
	rep.withheld.Store(&w)
	return true
}

// readFailed notes that the state or the log could not be read. If the cause is damage, the replica yields,
// so that another replica can serve that read.
func (rep *Replica) readFailed() {
	if rep != nil && rep.store.TableDamage() != nil {
		rep.metDamageAt.Store(new(time.Now()))
	}
}

// ReadFailed implements expiry.Owner.
func (o *Ownership) ReadFailed() { o.replica.readFailed() }

// answered returns whether a read of the state has a result, and notes a failure.
func (o *Ownership) answered(hasResult bool) bool {
	if !hasResult {
		o.ReadFailed()
	}
	return hasResult
}

// Yields reports whether another replica must own the shard in order to read or send its state, even if only
// this node could work on the shard. The receiver may be nil.
func (rep *Replica) Yields() bool {
	if rep == nil {
		return false
	}
	w, metDamage := rep.withheld.Load(), rep.metDamageAt.Load()
	return w != nil && time.Since(w.last) < yieldFor || metDamage != nil && time.Since(*metDamage) < yieldFor
}
