package membership

import (
	"math/rand/v2"
	"time"
)

// Only this node's own pings end the state Suspect reliably. memberlist does not report that a
// suspicion was refuted. It also believes any node that declares a member dead, and then stops
// probing that member.

// maxSuspectPings is how many suspects are pinged in one round.
const maxSuspectPings = 4 * maxParallel

// pingSuspects pings some suspects with packets. The timeout of such a ping ignores Config.Slack.
// While Slack is positive, a missing answer therefore proves nothing, and recheckLoop decides.
func (m *Membership) pingSuspects() {
	ids := m.table.suspects()
	forEachParallel(ids[:min(len(ids), m.tuning().suspectPings)], func(id string) {
		switch {
		case m.gossip.ping(id):
			m.table.onProbeAck(id)
		case m.config.Slack() > 0:
			signal(m.recheck)
		case !m.closed():
			m.table.onProbeFailed(id)
		}
	})
}

// recheckLoop pings suspects over streams, whose timeouts include the slack, until done is closed.
// Streams are expensive, so the suspects first get time for a refutation. That time is random,
// because all nodes suspect a member at once, and the member accepts only maxStreams.
func (m *Membership) recheckLoop() {
	for {
		select {
		case <-m.recheck:
		case <-m.done:
			return
		}
		ids, slack := m.table.suspects(), max(m.config.Slack(), gossipInterval)
		select {
		case <-time.After(slack + rand.N(m.tuning().stretch*slack)):
		case <-m.done:
			return
		}
		forEachParallel(ids[:min(len(ids), maxSuspectPings)], func(id string) {
			switch {
			case !m.isSuspect(id):
			case m.gossip.transport.ping(id, m.config.ProbeInterval) == nil:
				m.table.onProbeAck(id)
			case m.isSuspect(id) && !m.closed(): // The member may be back by now.
				m.table.onProbeFailed(id)
			}
		})
	}
}

func (m *Membership) isSuspect(id string) bool {
	x, _ := m.Member(id)
	return x.State == Suspect
}
