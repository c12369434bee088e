package pace

import (
	"time"

	"github.com/oarlock/oarlock/node/internal/base/timing"
)

// absentAfter is how long a node must be down before a quorum is taken to depend on the others. A
// restart is shorter.
const absentAfter = 30 * time.Second

// evidence holds the measurements and derives the conditions. It has no clock, network or goroutine.
type evidence struct {
	self                string
	queue, pauses, disk timing.Series
	links               map[string]*pingedLink
	quorum, workers     timing.Damper
}

// A pingedLink is what this node knows about a peer.
type pingedLink struct {
	used  time.Time // when the peer last mattered
	up    bool      // according to gossip
	alive time.Time // when gossip or a ping last showed that the peer runs
	// timed says that the peer is one of the nodes with replicas whose round trips count.
	timed      bool
	roundTrips timing.Series
	lastTrip   time.Duration

	client             bool // the peer gossips no delay
	gossiped, reported timing.Delay
	allowed            timing.Delay // the delay of a quorum that the peer has measured and still allows for

	pinging          bool
	nextPing         time.Time
	answered, failed time.Time
}

func (l *pingedLink) present(now time.Time) bool { return l.up || now.Sub(l.alive) < absentAfter }

// time records a round trip, and reports whether it was slow. A wait of more than two calm election
// timeouts on a link that was fast is a partition, and does not count.
func (l *pingedLink) time(now time.Time, took, election time.Duration) (slow bool) {
	// distant is the shortest round trip between regions. Such a link is not negligible, because a
	// failover may have to use a longer link than the quorum did.
	const distant = 60 * time.Millisecond
	partition := took > 2*election && l.lastTrip < took/2
	l.lastTrip = took
	if took > distant && !partition {
		l.roundTrips.Add(now, took, max(took, 2*timing.Negligible))
	}
	return took > distant
}

// delay returns the peer's delay, if it is known. In an overload, a reply is faster than gossip.
func (l *pingedLink) delay(now time.Time) (d timing.Delay, known bool) {
	if now.Sub(l.answered) < absentAfter {
		return timing.Longest(l.gossiped, l.reported), true
	}
	return l.gossiped, !l.client
}

// ownDelay returns this node's delay. Its network is slow only if most of its links are, so that a
// sick peer does not count against this node.
func (e *evidence) ownDelay(now time.Time) timing.Delay {
	trips := make([]timing.Delay, 0, maxTimed)
	for _, l := range e.links {
		if l.timed && l.present(now) {
			trips = append(trips, timing.Delay{Length: l.roundTrips.Recurring(now)})
		}
	}
	return timing.Measured{
		Queue: e.queue.Recurring(now), Pauses: e.pauses.Recurring(now), Disk: e.disk.Recurring(now), Network: timing.Common(trips).Length,
	}.Delay()
}

// forgetAbove applies timing.Series.ForgetAbove to all measurements.
func (e *evidence) forgetAbove(now time.Time, shared time.Duration) {
	for _, s := range []*timing.Series{&e.queue, &e.pauses, &e.disk} {
		s.ForgetAbove(now, shared)
	}
	for _, l := range e.links {
		l.roundTrips.ForgetAbove(now, shared)
	}
}

// delaysOf returns the known delays of those nodes that are present.
func (e *evidence) delaysOf(nodes []string, own timing.Delay, now time.Time) (delays []timing.Delay) {
	for _, id := range nodes {
		if id == e.self {
			delays = append(delays, own)
		} else if l := e.links[id]; l != nil && l.present(now) {
			if d, known := l.delay(now); known {
				delays = append(delays, d)
			}
		}
	}
	return delays
}

// quorumDelay returns the longest delay that the quorum of a group of replicas cannot avoid.
func (e *evidence) quorumDelay(groups [][]string, own timing.Delay, now time.Time) (d timing.Delay) {
	for _, nodes := range groups {
		d = timing.Longest(d, timing.Unavoidable(e.delaysOf(nodes, own, now), len(nodes)/2+1))
	}
	return e.quorum.Follow(now, d)
}

// workersDelay returns the longest delay that this node shares with most nodes of a sample. Each
// sample includes this node.
func (e *evidence) workersDelay(samples [][]string, own timing.Delay, now time.Time) (d timing.Delay) {
	for _, nodes := range samples {
		if delays := e.delaysOf(nodes, own, now); 2*len(delays) > len(nodes) {
			d = timing.Longest(d, timing.Common(delays))
		}
	}
	if d.Length > own.Length {
		d = own
	}
	return e.workers.Follow(now, d)
}

// allowedDelay returns the longest delay that most other nodes of some group allow for. A node that
// started after the delay had ended learns only this way how long a failover takes.
func (e *evidence) allowedDelay(groups [][]string) (d timing.Delay) {
	for _, nodes := range groups {
		var delays []timing.Delay
		for _, id := range nodes {
			if l := e.links[id]; l != nil && l.up {
				delays = append(delays, l.allowed)
			}
		}
		d = timing.Longest(d, timing.Common(delays))
	}
	return d
}

// roundTrip returns what a request to most peers takes right now, on the scale of delays.
func (e *evidence) roundTrip(now time.Time) time.Duration {
	var trips []timing.Delay
	for _, l := range e.links {
		if l.timed && l.present(now) {
			trips = append(trips, timing.Delay{Length: l.lastTrip})
		}
	}
	return timing.Measured{Queue: e.queue.Recurring(now), Network: timing.Unavoidable(trips, len(trips)/2+1).Length}.Delay().Length
}
