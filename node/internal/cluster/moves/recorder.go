package moves

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/cluster/fitness"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
)

// endedLifetime is for how long a node remembers why a hold ended, at least.
const endedLifetime = 24 * time.Hour

// A Recorder is a node's part of the history. It is safe for concurrent use. Its methods block only if they
// take a context.
type Recorder struct {
	rt    *base.Runtime
	peers *peer.Client
	dir   *datadir.Dir
	store store
	name  string // of this node

	changes  *queue
	restarts *queue
	flushing syncx.Signal
	progress syncx.Notifier // fires when changes have been explained
	logging  syncx.Mutex    // admits one burst at a time, because many together would fill the log's queue

	mu          sync.Mutex // guards the fields below, and the holds
	formers     map[Subject]Former
	holds       map[Subject]*hold // the latest hold of each subject, which may have ended
	gathering   map[Former][]*hold
	unexplained int // counts the holds whose changes are not queued yet
}

// A Former is what a claim or a plan says about the holder before this node.
type Former struct {
	Node        string `json:"node,omitempty"`        // a UUID, or "" if there was none
	Incarnation uint64 `json:"incarnation,omitempty"` // 0 if it is not known
	// Planned means that the node is known to have been working when the subject was taken from it.
	Planned bool `json:"planned,omitempty"`
	// Vacant means that the subject had no holder for a while, and may have had a holder before.
	Vacant bool `json:"vacant,omitempty"`
}

// A hold is a period in which this node holds a subject.
type hold struct {
	Entry           // the cause is empty until the change is explained, and for a first holder
	pending   bool  // the change is being explained
	referrals uint8 // counts the nodes that a plan named, but that never held the subject
	end       Cause // empty while the hold lasts
	endedAt   time.Duration
	earlier   *hold // this node's hold before, about which the holder in between may still ask
}

// NewRecorder returns a node's recorder. The caller must pass the questions of Topic to Answer.
func NewRecorder(rt *base.Runtime, name string, peers *peer.Client, dir *datadir.Dir, system SystemShard) *Recorder {
	r := &Recorder{
		rt: rt, name: name, peers: peers, dir: dir, store: store{system},
		changes: newQueue(changeJournal()), restarts: newQueue(restartJournal()),
		formers: map[Subject]Former{}, holds: map[Subject]*hold{}, gathering: map[Former][]*hold{},
	}
	r.logging.Init()
	return r
}

// Assigned notes who had a subject before the next call of Began, unless this node holds the subject.
func (r *Recorder) Assigned(s Subject, former Former) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if h := r.holds[s]; h == nil || h.end != "" {
		r.formers[s] = former
	}
}

// Began records that this node holds a subject, unless that is known. Without a call of Assigned, the node
// has regained its own hold, or is the first holder.
func (r *Recorder) Began(s Subject, token fsm.Token) {
	r.mu.Lock()
	defer r.mu.Unlock()
	former, assigned := r.formers[s]
	delete(r.formers, s)
	last := r.holds[s]
	if last != nil {
		if last.end == "" {
			return
		}
		if !assigned {
			former.Node = r.rt.ID.Node
		}
		last.earlier = nil
	}
	h := &hold{Entry: r.newEntry(s, token), earlier: last}
	r.holds[s] = h
	r.gatherLocked(h, former)
}

// gatherLocked has the beginning of a hold explained, unless the hold is the subject's first.
func (r *Recorder) gatherLocked(h *hold, former Former) {
	h.pending = former.Node != "" || former.Vacant
	if !h.pending {
		return
	}
	r.unexplained++
	r.gathering[former] = append(r.gathering[former], h)
	if len(r.gathering[former]) == 1 {
		r.rt.Tasks.Go(func() { r.explain(r.rt.Ctx, former) }) // Stops within about correctionPeriod.
	}
}

// Ended notes why this node no longer holds a subject. Only the first cause counts.
func (r *Recorder) Ended(s Subject, cause Cause) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if h := r.holds[s]; h != nil && h.end == "" {
		h.end, h.endedAt = cause, r.rt.Clock.Now()
	}
}

// Vacated records that no node takes over after the hold that has just ended. The plan then forgets this
// node, so the next holder cannot ask it.
func (r *Recorder) Vacated(s Subject) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.holds[s]
	e := r.newEntry(s, h.Token)
	e.Details = Details{From: h.To, Cause: h.end}
	r.changes.add(e)
}

// Forget drops what this node knows about a key that no node should hold.
func (r *Recorder) Forget(s Subject) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.formers, s)
	delete(r.holds, s)
}

// HandOverCause returns why this node would give up a valid hold now. failing means that the node has
// asked for such work to leave, which comes before the verdict that the node is unfit.
func (r *Recorder) HandOverCause(failing bool) Cause {
	self, _ := r.peers.Gossip.Member(r.rt.ID.Node)
	switch {
	case self.Leaves:
		return Shutdown
	case failing && !self.Drains:
		return Unfit
	case fitness.Of(self) == fitness.Work && !self.Drains: // The work fails in another placement.
		return Balance
	}
	return handOverCause(self)
}

// Restarted records that a task's run is stopped in order to start again.
func (r *Recorder) Restarted(set, key string, token fsm.Token, cause Cause) {
	e := r.newEntry(Restart(set, key), token)
	e.Cause = cause
	r.restarts.add(e)
}

// Failed records that a task's run has failed with an error, whose text must be short.
func (r *Recorder) Failed(set, key string, token fsm.Token, text string) {
	e := r.newEntry(Failure(set, key), token)
	e.Cause, e.Error = Failed, text
	r.restarts.add(e)
}

// Run stores the entries and drops old data, until ctx ends.
func (r *Recorder) Run(ctx context.Context) {
	var writers sync.WaitGroup // Its goroutines stop with ctx.
	defer writers.Wait()
	writers.Go(func() { r.write(ctx, r.changes) })
	writers.Go(func() { r.write(ctx, r.restarts) })
	for syncx.Sleep(ctx, time.Hour) {
		r.forgetEnded()
		if err := r.store.expire(ctx); err != nil {
			r.rt.Log.Debug("cannot remove old moves", "err", err)
		}
	}
}

// Flush ends all pauses for good, and waits until the entries are stored or ctx ends.
func (r *Recorder) Flush(ctx context.Context) {
	r.flushing.Fire()
	r.await(ctx, func() bool { return r.unexplained == 0 })
	r.changes.awaitEmpty(ctx)
	r.restarts.awaitEmpty(ctx)
}

// await waits until ctx ends or a condition holds, which it evaluates under r.mu.
func (r *Recorder) await(ctx context.Context, holds func() bool) {
	for {
		progress := r.progress.Next()
		r.mu.Lock()
		done := holds()
		r.mu.Unlock()
		if done || syncx.Await(ctx, progress) != nil {
			return
		}
	}
}

func (r *Recorder) newEntry(s Subject, token fsm.Token) Entry {
	at := r.rt.Env.Date().Truncate(time.Millisecond).UTC()
	return Entry{Subject: s, Token: token, At: at, Details: Details{To: Node{r.rt.ID.Node, r.name}}}
}

func (r *Recorder) forgetEnded() {
	now := r.rt.Clock.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.holds, func(_ Subject, h *hold) bool { return h.end != "" && now-h.endedAt > endedLifetime })
}

// latestLocked returns this node's last hold of a subject's keys with a token below the limit, or nil.
func (r *Recorder) latestLocked(s Subject, below fsm.Token) *hold {
	for _, ancestor := range s.lineage() {
		for h := r.holds[ancestor]; h != nil; h = h.earlier {
			if h.Token < below {
				return h
			}
		}
	}
	return nil
}
