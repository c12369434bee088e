package membership

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	membersPerSlowdown = 50
	maxSlowdown        = 4
	gracePerSlowdown   = 1500 * time.Millisecond
)

// Slowdown returns the factor by which this node stretches its background traffic, such as probes.
// It is 1 with fewer than 50 live members, and grows by one for each 50, up to 4. It falls ten minutes
// after the cluster has shrunk. The traffic of all members adds up,
// and it peaks when the machines or the network are already overloaded.
func (m *Membership) Slowdown() int { return m.gossip.transport.slowdown() }

func (gt *gossipTransport) slowdown() int {
	return min(1+int(gt.live.peak.Load())/membersPerSlowdown, maxSlowdown)
}

// peakMemory is how long the members that are down still count. An overload makes many look dead,
// and the traffic must not grow just then.
const peakMemory = 10 * time.Minute

// A liveCount has the number of members that memberlist counts as up, and its recent peak.
type liveCount struct {
	peak atomic.Int64

	mu     sync.Mutex // guards the fields below, and changes of peak
	now    int64
	peakAt time.Time
}

func (c *liveCount) add(n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now += n
	if c.now >= c.peak.Load() || time.Since(c.peakAt) > peakMemory {
		c.peak.Store(c.now)
		c.peakAt = time.Now()
	}
}

// A tuning has the timings of gossip for a size of the cluster and a Config.Slack.
type tuning struct {
	large   bool          // the cluster has so many members that gossip slows down
	stretch time.Duration // factor of the intervals of probes, and of rounds while there is much news
	gather  time.Duration // see gatherChanges
	// grace is added to the timeouts of streams. memberlist repeats an unanswered probe over a stream
	// before it suspects the member. Every member must pass on a false suspicion and its refutation,
	// which in a large cluster causes further suspicions. A closed port still fails at once.
	grace time.Duration

	indirectChecks, suspectPings, failedTargets int // members that are asked at a time
}

func tuningFor(slowdown int, slack time.Duration) tuning {
	const indirectChecks = 3 // memberlist's default
	steps := time.Duration(slowdown - 1)
	return tuning{
		large: steps > 0, stretch: steps + 1, gather: steps * gossipInterval, grace: steps*gracePerSlowdown + slack,
		indirectChecks: max(indirectChecks/slowdown, 1),
		suspectPings:   maxSuspectPings / slowdown,
		failedTargets:  maxFailedTargets / (slowdown * slowdown),
	}
}

func (gt *gossipTransport) tuning() tuning { return tuningFor(gt.slowdown(), gt.slack()) }

func (m *Membership) tuning() tuning { return m.gossip.transport.tuning() }

// gatherChanges lets changes accumulate in a large cluster, because finding them reads all members.
func (m *Membership) gatherChanges(ctx context.Context) {
	if pause := m.tuning().gather; pause > 0 {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		case <-m.done:
		}
	}
}
