package membership

import (
	"io"
	"time"

	"github.com/hashicorp/memberlist"
)

// Only this node's own pings end the state Suspect reliably. memberlist does not report that a
// suspicion was refuted. It also believes any node that declares a member dead, and then stops
// probing that member.

const (
	// maxSuspectPings is how many suspects are pinged in one round.
	maxSuspectPings = 4 * maxParallel
	// pingPrefix and a UUID form a ping that only that member answers.
	pingPrefix = "\x00\x81\xa4Node\xda\x00\x24" // msgPing, {"Node": a string of 36 bytes}
)

// pingSuspects pings some suspects with packets. Their timeout is fixed, so a node that has slack
// leaves the verdict on a silent member to recheckLoop.
func (m *Membership) pingSuspects() {
	m.forSomeSuspects(func(id string) {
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
// Streams are expensive for a slow node, so the suspects first get time for a refutation.
func (m *Membership) recheckLoop() {
	for {
		select {
		case <-m.recheck:
		case <-m.done:
			return
		}
		select {
		case <-time.After(m.config.Slack()):
		case <-m.done:
			return
		}
		m.forSomeSuspects(func(id string) {
			if m.gossip.transport.ping(id, m.config.ProbeInterval) == nil {
				m.table.onProbeAck(id)
			} else if x, _ := m.Member(id); x.State == Suspect && !m.closed() { // The member may be back by now.
				m.table.onProbeFailed(id)
			}
		})
	}
}

func (m *Membership) forSomeSuspects(f func(id string)) {
	ids := m.table.suspects()
	forEachParallel(ids[:min(len(ids), m.pace().suspectPings)], f)
}

// ping returns nil if member id answers over a stream, within the timeout plus the grace of streams.
func (gt *gossipTransport) ping(id string, timeout time.Duration) error {
	deadline := time.Now().Add(timeout)
	c, err := gt.DialAddressTimeout(memberlist.Address{Name: id, Addr: unresolved}, timeout)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.SetDeadline(deadline); err != nil {
		return err
	}
	if _, err := io.WriteString(c, pingPrefix+id); err != nil {
		return err
	}
	var kind [1]byte
	if _, err := io.ReadFull(c, kind[:]); err != nil {
		return err
	}
	if kind[0] != msgAck { // A node of another cluster has the address now.
		return errWrongRecipient
	}
	return nil
}
