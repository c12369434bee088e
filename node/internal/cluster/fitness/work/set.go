package work

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// The pause between two steps of a judge is short while a decision is near. It grows with the cost of a step.
const (
	shortPause   = time.Second
	longPause    = 3 * time.Second
	pausePerKey  = 20 * time.Microsecond
	pausePerPeer = 15 * time.Millisecond
)

// A Name identifies a set in the cluster.
type Name struct {
	Kind base.WorkKind `json:"kind"`
	Name string        `json:"name,omitempty"`
}

// String names the set for people.
func (n Name) String() string {
	switch n.Kind {
	case base.WorkOwn:
		return "Own"
	case base.WorkPool:
		return fmt.Sprintf("pool %q", n.Name)
	case base.WorkLoop:
		return fmt.Sprintf("loop %q", n.Name)
	default:
		return fmt.Sprintf("task set %q", n.Name)
	}
}

// A Set is this node's part of a task set, of a loop, of the callbacks of a pool, or of those of Own. It is safe for
// concurrent use.
type Set struct {
	monitor    *Monitor
	name       Name
	group      Group
	created    time.Time
	loaded     func() int // see Monitor.Join
	failed     chan struct{}
	judge      atomic.Pointer[judge]     // only run stores it
	worked     atomic.Bool               // see hasWorked
	callFailed atomic.Bool               // see NoteFailedCall
	excused    atomic.Bool               // a probe has found that the set works on no peer
	searches   [2]atomic.Pointer[search] // by asker

	users int // guarded by monitor.mu
	stop  context.CancelFunc

	mu         sync.Mutex           // guards the fields below
	callbacks  map[uint64]*callback // each key's first callback, by the key's ID
	informants []string             // the peers that had something to report last time
	dueSince   time.Time            // when the gate first waited for work to arrive
}

// keys describes the local keys, if runs must last for at least proof.
func (s *Set) keys(now time.Time, proof time.Duration) keys {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make(keys, 0, len(s.callbacks))
	for _, first := range s.callbacks {
		all = append(all, worst(first, now, proof))
	}
	return all
}

func (s *Set) hasKeys() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.callbacks) > 0
}

// removeLocked takes a callback off the list of its key.
func (s *Set) removeLocked(c *callback) {
	switch before := s.callbacks[c.id]; {
	case before != c:
		for before.next != c {
			before = before.next
		}
		before.next = c.next
	case c.next != nil:
		s.callbacks[c.id] = c.next
	default:
		delete(s.callbacks, c.id)
	}
}

// noteProofLocked remembers that a key has worked, before that changes.
func (s *Set) noteProofLocked(id uint64, now time.Time) {
	if worst(s.callbacks[id], now, 0).works() {
		s.worked.Store(true)
	}
}

// hasWorked reports whether a key has ever worked in this process.
func (s *Set) hasWorked(local keys) bool {
	if s.name.Kind == base.WorkLoop {
		// A unit whose round had finished elsewhere must not vouch for a unit whose keys are still running or failing.
		return s.worked.Load() || len(local) > 0 && local.count(key.works) == len(local)
	}
	return s.worked.Load() || slices.ContainsFunc(local, key.works)
}

// run judges the set until ctx ends.
func (s *Set) run(ctx context.Context) {
	for {
		if s.judge.Load().idle() && syncx.Await(ctx, s.failed) != nil {
			return
		}
		// Keys that fail together are judged together.
		if !syncx.Sleep(ctx, shortPause) || !syncx.Sleep(ctx, s.step(ctx)) {
			return
		}
	}
}

// step collects the evidence for one step of the judge. It returns the pause that is due beyond shortPause.
func (s *Set) step(ctx context.Context) time.Duration {
	before := s.judge.Load()
	e := evidence{now: time.Now()}
	e.keys = s.keys(e.now, before.move.proof)
	if !before.idle() || e.keys.most(key.fails) {
		followed := before.move.followed
		departed := len(followed) - e.keys.count(among(followed))
		q := before.question()
		q.NewWithin = s.witnessWindow(e)
		e.needsNewWitness = q.NewWithin > 0
		e.peers = s.survey(ctx, q, min(departed, sampleSize))
		e.lasting = s.monitor.lastingRuns(s.group)
	}
	j := *before
	j.step(e)
	s.judge.Store(&j)
	if j.restriction() != before.restriction() {
		s.monitor.publish(s.group)
	}
	if j.phase != before.phase {
		s.logPhase(&j)
	}
	pause := time.Duration(len(e.keys))*pausePerKey + time.Duration(e.peers.asked)*pausePerPeer
	if j.steady(e.now) && e.peers.asked > 0 {
		pause += longPause - shortPause
	}
	return pause
}

// survey asks a sample of the peers that have keys of the set, and goes on until it has found the sought
// number of the question's keys. It drops the offers that this node cannot take.
func (s *Set) survey(ctx context.Context, q question, sought int) survey {
	s.mu.Lock()
	informants := s.informants
	s.mu.Unlock()
	q.Set = s.name
	peers := s.monitor.peersInOrder(func(p membership.Member) bool {
		mayOwnShards := s.group == Shards && !p.NoReplicas
		return slices.Contains(informants, p.ID) || mayOwnShards && len(informants) < sampleSize
	})
	found := s.monitor.survey(ctx, q, peers, func(found survey) bool {
		return found.fateOf(q.Keys).located() >= sought && len(found.reports) >= sampleSize
	})
	var holders, others []string
	mayHold := s.monitor.placementOf(s.group).MayHold
	for i, r := range found.reports {
		if mayHold != nil {
			found.reports[i].Offers = slices.DeleteFunc(r.Offers, func(unit uint64) bool { return !mayHold(unit) })
		}
		if len(r.Works)+len(r.Fails)+len(r.Pending) > 0 {
			holders = append(holders, found.from[i])
		} else {
			others = append(others, found.from[i])
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.informants = slices.Concat(holders, others)[:min(len(found.reports), sampleSize)]
	return found
}

func (s *Set) logPhase(j *judge) {
	log := s.monitor.rt.Log.With("kind", string(s.name.Kind), "name", s.name.Name)
	switch j.phase {
	case comparing:
		log.Warn("work fails on this node but not on a peer, so the failing keys move")
	case undoing, retrying:
		log.Warn("the move has not helped, so this node takes the keys back", "reason", string(j.undone), "next_move", j.wait)
	case resting:
		log.Info("this node gets no more work until a trial succeeds", "next_trial", j.trials.rest)
	case trying:
		log.Info("this node asks for a trial")
	case normal:
		log.Info("this node takes its share of the work again")
	case recovering:
	}
}
