package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node/internal/owner"
)

// firstRetry is the delay after a new leader's first failed claim. The first claim often fails,
// because Raft cannot confirm a leader before an entry of its term is committed, which takes the
// disks a few milliseconds.
const firstRetry = time.Millisecond

// stuckAfter is the number of election timeouts that a leader has to become the owner before it
// transfers the leadership.
const stuckAfter = 5

// errBrief is the reason for giving up a shard that this node repeatedly owns only briefly, as
// happens with a slow disk.
var errBrief = errors.New("the lease runs out again and again")

// errHandsOver is the reason for transferring the leadership of a shard that is being handed over.
var errHandsOver = errors.New("handing over")

// unable records a node's failures to own a shard that it leads.
type unable struct {
	// An ownership shorter than this, or than 4 s, does not count as a success. Set before the
	// struct is shared.
	brief time.Duration

	mu    sync.Mutex    // guards the fields below
	why   error         // error of the last claim; nil after a success
	given int           // leadership transfers since the last lasting ownership
	since time.Duration // start of the current run of claims or brief ownerships
	until time.Duration
}

// failed records a failed claim.
func (u *unable) failed(err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.why = err
}

// gaveUp records that the leadership is transferred at now. The node then refuses handovers of the
// shard for a backoff period, which grows each time.
func (u *unable) gaveUp(now time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.until = now + min(retryMove<<min(u.given, 16), lastRetryMove)
	u.given++
}

// asked records that another replica was asked to lead, so that the next request goes to a
// different one.
func (u *unable) asked() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.given++
}

// tries records that the node starts claiming the shard at now. Its previous ownership began at
// last. It returns since when the node has been trying without success. A brief ownership does not
// count as a success.
func (u *unable) tries(now, last time.Duration) (since time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if last == 0 || now-last > max(u.brief, 2*settle) || u.since == 0 {
		u.since = now
	}
	return u.since
}

// lasted records that an ownership has ended after the duration d.
func (u *unable) lasted(d time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if d > max(u.brief, 2*settle) {
		u.given = 0
	}
}

// owns records that the node owns the shard.
func (u *unable) owns() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.why, u.until = nil, 0
}

// shy reports whether the node is in backoff after giving up the leadership.
func (u *unable) shy(now time.Duration) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return now < u.until
}

// rounds returns the number of leadership transfers since the last lasting ownership.
func (u *unable) rounds() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.given
}

func (u *unable) reason() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.why == nil {
		return ""
	}
	return u.why.Error()
}

// lead claims the shard until this node owns it or is no longer the leader in term. Failed claims
// are retried with exponential backoff. If that takes too long, the leadership is transferred to
// another replica, because a leader that does not own the shard is worse than no leader.
func (l *local) lead(ctx context.Context, term uint64) {
	least := max(l.g.n.c.ElectionTimeout/20, 10*time.Millisecond)
	pause := firstRetry
	led := l.now()
	began := led
	if o := l.own.Load(); o != nil && !o.good() {
		if began = l.unable.tries(led, o.since); led-began > max(stuckAfter*l.g.n.c.ElectionTimeout, 4*settle) {
			began = l.unable.tries(led, 0)
			// Record a reason for Status, since the last claim itself succeeded.
			l.unable.failed(errBrief)
			l.giveUp(ctx, errBrief)
		}
	}
	for ctx.Err() == nil && owner.Leads(l.view(), term) {
		if o := l.own.Load(); o != nil && o.good() && o.term.Load() == term {
			return // The ownership's own goroutine confirms the lease.
		}
		if l.g.n.disk.stalled.Load() {
			l.yield(ctx)
			began, pause = l.now(), least
		} else if l.recess.on(l.now()) {
			// Delay the transfer: the other replicas may also be shutting down. Wait for a running
			// callback too, but at most SessionTTL/4, because no session is renewed while the shard
			// has no owner.
			if idle := l.now() - led; l.recess.stray() && idle >= least && (idle >= l.g.n.c.SessionTTL/4 || !l.g.n.owning.lingers(l.g)) {
				l.giveUp(ctx, errHandsOver)
			}
			began, pause = l.now(), least
		} else {
			err := l.claim(ctx, term)
			if err == nil {
				l.unable.owns()
				return
			}
			if !errors.Is(err, errNotAwaited) {
				l.g.n.stats.notClaimed.Add(1)
				l.unable.failed(err)
			}
			if l.now()-began > stuckAfter*l.g.n.c.ElectionTimeout {
				l.giveUp(ctx, err)
				return
			}
		}
		sleep(ctx, pause)
		pause = min(2*pause, l.g.n.c.ElectionTimeout/2)
	}
}

// giveUp transfers the leadership to another replica because this node cannot own the shard, and
// waits for the transfer. If the leadership stays, this node keeps trying to claim the shard.
func (l *local) giveUp(ctx context.Context, why error) {
	if !l.giveAway(why) {
		return
	}
	l.unable.gaveUp(l.now())
	if l.awaitGone(ctx, l.g.n.c.ElectionTimeout*11/10) {
		l.g.n.stats.givenUp.Add(1)
	}
}

// giveAway asks another replica to lead, rotating through the candidates on successive calls. It
// reports whether a replica was asked.
func (l *local) giveAway(why error) bool {
	var others []uint64
	// The number of candidates in the layout. They come first; the rest are about to be replaced.
	wanted := 0
	for _, r := range l.others() {
		if l.g.n.stays(r.GetNode()) {
			others = append(others, r.GetId())
			if l.g.nodeWanted(r.GetId()) {
				wanted++
			}
		}
	}
	first := l.unable.rounds()
	// All candidates in the layout have been asked in vain.
	if wanted > 0 && wanted < len(others) && first%(wanted+1) == wanted {
		others, wanted = slices.Concat(others[wanted:], others[:wanted]), 0
	}
	for i, to := range others {
		if i < wanted {
			to = others[(first+i)%wanted]
		}
		level := hclog.Warn
		if errors.Is(why, errStalled) || errors.Is(why, errHandsOver) {
			// The cause was already logged, and the request may be repeated many times.
			level = hclog.Debug
		}
		l.g.n.logAside(func() { l.g.n.log.Log(level, "giving leadership away", "shard", l.g.id, "replica", to, "err", why) })
		if err := l.g.n.disk.host.Transfer(l.g.id, to); err == nil {
			return true
		}
	}
	return false
}
