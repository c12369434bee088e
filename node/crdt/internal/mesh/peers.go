package mesh

import (
	"errors"
	"math/bits"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
)

const (
	// Pushes to a peer are spaced so that a replica sends at most about 100 requests a second.
	minPushInterval     = 50 * time.Millisecond
	pushIntervalPerPeer = 10 * time.Millisecond
	// Retries are spaced likewise, because gossip lists a crashed node for three days.
	minRetryInterval     = time.Second
	retryIntervalPerPeer = 100 * time.Millisecond
	// A peer that has failed for this long is retried only this often, unless it lacks a write.
	idleRetryInterval = time.Minute
	// digestEvery is the number of repairs after which digests are compared although the checksums
	// agree. That corrects the clocks of a machine that was suspended.
	digestEvery = 16
)

// A need is the repair that a peer is waiting for. Each need includes the lower ones.
type need int

const (
	needNothing  need = iota
	needChecksum      // compare digests if the checksums differ
	needDigest        // compare digests
	needHello         // also ask the peer to compare digests
)

// A peerState is the state of replication with one member. At most one task runs for it.
type peerState struct {
	id          string
	up          bool // according to gossip
	absent      bool // the member has not opened the value
	busy        bool
	need        need
	acked       uint64 // how much of this replica's own log the member has
	notBefore   time.Time
	failedSince time.Time // zero unless the last task failed
}

func (peer *peerState) failing() bool { return !peer.failedSince.IsZero() }

// A task is the work for one conversation.
type task struct {
	peer             *peerState
	need             need
	acked, lastWrite uint64
}

// peers decides when a replica talks to which member.
type peers struct {
	self  string
	stale atomic.Bool // the members have changed since the last update

	mu               sync.Mutex // guards the fields below, and the peers
	byID             map[string]*peerState
	working, failing int // peers with a replica, as of the last call of start
	repairs          int
	unbatched        bool
}

// update makes the peers match the members. A member that is new or has returned is greeted.
func (p *peers) update(members []node.Member) {
	p.mu.Lock()
	defer p.mu.Unlock()
	byID := make(map[string]*peerState, len(members))
	for _, m := range members {
		if m.ID == p.self || m.State == node.MemberLeft {
			continue
		}
		peer := p.byID[m.ID]
		if peer == nil {
			peer = &peerState{id: m.ID, need: needHello}
		}
		if seemsUp(m) && !peer.up {
			peer.need, peer.notBefore = needHello, time.Time{}
		}
		peer.up, byID[m.ID] = seemsUp(m), peer
	}
	p.byID = byID
}

// greeted records a member's greeting. A member without a peerState is greeted once gossip knows it.
func (p *peers) greeted(id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if peer := p.byID[id]; peer != nil {
		peer.need, peer.notBefore = max(peer.need, needDigest), time.Time{}
	}
}

// answers reports whether the member has a replica that answered the last request.
func (p *peers) answers(id string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	peer := p.byID[id]
	return peer != nil && !peer.absent && !peer.failing() && peer.acked > 0
}

// probeNeighbour schedules a repair with the next neighbour. The neighbours are 1, 2, 4, ... places
// ahead on the ring of replicas. Random peers would keep a connection to every member open.
func (p *peers) probeNeighbour() {
	p.mu.Lock()
	defer p.mu.Unlock()
	var ring []string
	for id, peer := range p.byID {
		if !peer.absent && !peer.failing() {
			ring = append(ring, id)
		}
	}
	if len(ring) == 0 {
		return
	}
	slices.Sort(ring)
	p.repairs++
	successor, _ := slices.BinarySearch(ring, p.self)
	distance := 1 << (p.repairs % bits.Len(uint(len(ring))))
	peer := p.byID[ring[(successor+distance-1)%len(ring)]]
	peer.need = max(peer.need, needChecksum)
	if p.repairs%digestEvery == 0 {
		peer.need = max(peer.need, needDigest)
	}
}

// stopBatching makes every later write go out at once.
func (p *peers) stopBatching() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unbatched = true
}

// start returns the tasks that are due, and the time until the next one. Each task must be finished.
func (p *peers) start(lastWrite uint64) (tasks []task, wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, wait := time.Now(), idleRetryInterval
	p.working, p.failing = 0, 0
	for _, peer := range p.byID {
		due, behind := peer.notBefore, !peer.absent && peer.acked < lastWrite
		if peer.failing() {
			p.failing++
			if !behind && now.Sub(peer.failedSince) > idleRetryInterval {
				due = due.Add(idleRetryInterval)
			}
		} else if !peer.absent {
			p.working++
		}
		switch {
		case peer.busy || peer.need == needNothing && !behind:
		case due.After(now) && (peer.failing() || !p.unbatched):
			wait = min(wait, due.Sub(now))
		default:
			tasks = append(tasks, task{peer: peer, need: peer.need, acked: peer.acked, lastWrite: lastWrite})
			peer.busy, peer.need = true, needNothing
		}
	}
	for _, t := range tasks {
		t.peer.notBefore = now.Add(max(minPushInterval, time.Duration(p.working)*pushIntervalPerPeer))
	}
	return tasks, wait
}

// finish records the result of a task, and reports whether the peer has just begun to fail.
func (p *peers) finish(t task, acked uint64, err error) (broke bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	peer, wasFailing := t.peer, t.peer.failing()
	peer.busy, peer.acked, peer.absent = false, acked, isAbsent(err)
	if err == nil || peer.absent {
		peer.failedSince = time.Time{}
		if wasFailing { // A partition may have healed, so the other peers need not wait.
			for _, other := range p.byID {
				if other.failing() {
					other.notBefore = time.Time{}
				}
			}
		}
		return false
	}
	if !wasFailing {
		peer.failedSince = time.Now()
	}
	peer.need = needHello
	if !peer.notBefore.IsZero() { // Otherwise there was a sign of life during the task.
		pause := max(minRetryInterval, time.Duration(p.failing)*retryIntervalPerPeer)
		peer.notBefore = time.Now().Add(pause/2 + rand.N(pause/2))
	}
	return !wasFailing
}

func seemsUp(m node.Member) bool { return m.State == node.MemberAlive || m.State == node.MemberSuspect }

// isAbsent reports whether err means that a member has not opened the value.
func isAbsent(err error) bool {
	return errors.Is(err, node.ErrNotFound)
}
