//go:build integration

package owner

// This file is an abstract Raft. An election is one step and needs the vote of one other member. An
// append gives a follower the leader's whole log in one step, and its acknowledgement either
// arrives or is lost. An election may happen at any time, so the model also covers elections that
// a refused connection starts against a live leader.

func (r *replica) follow(term, leader uint8) (deposed bool) {
	if r.term == term && !r.leads {
		r.leader = leader
		return false
	}
	deposed = r.leads
	r.term, r.leads, r.leader = term, false, leader
	return deposed
}

func (s *state) follow(i int, term, leader uint8) {
	n := &s.nodes[i]
	n.raft.follow(term, leader)
	if n.read.phase == readRegistered && !n.raft.leads {
		s.dropRead(i)
	}
}

// published reports whether GetLeaderID returns the replica's actual leader and term.
func (r *replica) published() bool { return r.pubLeader == r.leader && r.pubTerm == r.term }

// ready reports whether a leader has committed an entry of its term. Until then it serves no reads.
func (r *replica) ready() bool { return r.leads && r.log[r.commit-1].raftTerm == r.term }

func (r *replica) room(m *model) bool { return r.length < m.length }

func upToDate(a, b *replica) bool {
	at, bt := a.log[a.length-1].raftTerm, b.log[b.length-1].raftTerm
	return at > bt || at == bt && a.length >= b.length
}

func (r *replica) push(e entry) {
	e.raftTerm = r.term
	r.log[r.length] = e
	r.length++
}

func (m *model) raftMoves(s *state, i int, add func(action)) {
	n := &s.nodes[i]
	r := &n.raft
	for j := range s.nodes {
		if j == i {
			continue
		}
		if s.maxTerm < m.terms && r.room(m) && upToDate(r, &s.nodes[j].raft) {
			add(act(elect, i, j))
			if m.rules.broken.reportAtPreVote && !r.leads {
				add(act(preVote, i, j))
			}
		}
		if b := &s.nodes[j].raft; r.leads && b.term <= r.term {
			news := b.term != r.term || int(b.leader) != i+1 || b.length != r.length || b.commit != r.commit
			if news {
				add(act(appendLost, i, j))
			}
			if news || r.commit < r.length || n.read.phase == readRegistered {
				add(act(appendOK, i, j))
			}
		}
	}
	if !r.published() {
		add(act(publish, i))
	}
	if r.at < r.commit {
		add(act(applyNext, i))
	}
	switch n.read.phase {
	case readQueued:
		if r.leads || r.leader == 0 || r.published() || m.rules.broken.forwardEarly {
			add(act(readHandle, i))
		}
	case readForwarded:
		for k := range s.nodes {
			l := &s.nodes[k].raft
			for j := range s.nodes {
				if k != i && j != k && l.ready() && r.term <= l.term && s.nodes[j].raft.term <= l.term {
					add(act(readServe, i, k, j))
				}
			}
		}
	case readAcked:
		if r.at >= n.read.index {
			add(act(readDone, i))
		}
	}
	if n.read.phase != readIdle {
		add(act(readGiveUp, i))
	}
}

func (m *model) elected(s *state, i, j int) {
	s.maxTerm++
	s.follow(j, s.maxTerm, 0)
	v := &s.nodes[j].raft
	if m.rollCalls && !m.rules.broken.voteEarly { // Only roll calls rely on this.
		v.pubLeader, v.pubTerm = v.leader, v.term
	}
	s.follow(i, s.maxTerm, uint8(i+1))
	r := &s.nodes[i].raft
	r.leads, r.pubLeader, r.pubTerm = true, uint8(i+1), s.maxTerm
	r.push(entry{kind: noop})
	if !m.rules.broken.reportAtPreVote || int(r.voter) != j+1 {
		m.vote(s, i, j)
	}
}

// vote tells node i how long node j has not heard from a leader. The vote is not delayed, because a
// delay only makes the leader wait longer.
func (m *model) vote(s *state, i, j int) {
	n, v := &s.nodes[i], &s.nodes[j]
	silence := v.now - v.raft.heard
	if m.old[j] {
		silence = 0
	}
	n.raft.voter, n.raft.voterHeard = uint8(j+1), int32(m.rules.claim.lastHeard(unit(n.now), unit(silence)))
}

// waitFrom returns the instant from which node i waits out the last claim.
func (m *model) waitFrom(s *state, i int) int32 {
	n := &s.nodes[i]
	if m.old[i] || n.raft.voter == 0 {
		return n.claim.t0
	}
	votes := []Vote{{uint64(i + 1), unit(n.raft.heard)}, {uint64(n.raft.voter), unit(n.raft.voterHeard)}}
	return int32(m.rules.claim.waitFrom(unit(n.claim.t0), n.machine.claim.Node, voters, votes))
}

func (m *model) appended(s *state, i, j int, answered bool) (breach string) {
	a, b := &s.nodes[i], &s.nodes[j]
	for k := range b.raft.commit {
		if k >= a.raft.length || a.raft.log[k] != b.raft.log[k] {
			return "the model's Raft lost a committed entry"
		}
	}
	if entries := b.raft.log != a.raft.log; entries && !m.rules.broken.entriesUnheard || !entries && !m.rules.broken.heartbeatsUnheard {
		b.raft.heard = b.now
	}
	s.follow(j, a.raft.term, uint8(i+1))
	b.raft.log, b.raft.length = a.raft.log, a.raft.length
	b.raft.commit = max(b.raft.commit, a.raft.commit)
	if !answered {
		return ""
	}
	if a.raft.log[a.raft.length-1].raftTerm == a.raft.term {
		a.raft.commit = a.raft.length
	}
	if a.read.phase == readRegistered {
		a.read.phase = readAcked
	}
	return ""
}

// ask requests a linearizable read. If atOnce is set, Raft dequeues the read in the same step.
func (s *state) ask(i int, forClaim, atOnce bool) {
	n := &s.nodes[i]
	n.read = read{phase: readQueued, forClaim: forClaim, term: n.raft.pubTerm, t0: n.now}
	if atOnce {
		s.takeRead(i)
	}
}

func (s *state) takeRead(i int) {
	n := &s.nodes[i]
	switch {
	case n.raft.ready():
		n.read.phase, n.read.index = readRegistered, n.raft.commit
	case !n.raft.leads && n.raft.leader != 0:
		n.read.phase = readForwarded
	default:
		s.dropRead(i)
	}
}

func (s *state) dropRead(i int) {
	n := &s.nodes[i]
	if n.read.forClaim && n.claim.phase == claimConfirming {
		n.claim = claiming{}
	}
	n.read = read{}
}

// serveRead makes leader k answer node i's forwarded read, after member j has confirmed k's
// leadership.
func (s *state) serveRead(i, k, j int) {
	l := &s.nodes[k].raft
	s.nodes[j].raft.heard = s.nodes[j].now
	s.follow(j, l.term, uint8(k+1))
	s.follow(i, l.term, uint8(k+1))
	n := &s.nodes[i]
	n.read.phase, n.read.index = readAcked, l.commit
}

// propose puts an entry into a slot. Its attempt number differs from that of every entry that may
// still be applied.
func (m *model) propose(s *state, i int, x *slot, e entry, term uint8, atOnce bool) {
	n := &s.nodes[i]
	e.node, e.incarnation, e.attempt = uint8(i), n.incarnation, 1
	for !m.rules.broken.oneAttempt && s.inUse(e) {
		e.attempt++
	}
	*x = slot{phase: proposalQueued, e: e, term: term, t0: n.now}
	if atOnce {
		m.takeProposal(s, i, x)
	}
}

func (e entry) attemptOf(o entry) bool {
	return e.kind != 0 && e.kind != noop && e.node == o.node && e.incarnation == o.incarnation && e.attempt == o.attempt
}

func (s *state) inUse(e entry) bool {
	for i := range s.nodes {
		n := &s.nodes[i]
		for _, x := range n.raft.log[:n.raft.length] {
			if x.attemptOf(e) {
				return true
			}
		}
		if n.batch.e.attemptOf(e) || n.claim.slot.e.attemptOf(e) {
			return true
		}
	}
	return s.network[0].attemptOf(e) || s.network[1].attemptOf(e)
}

// takeable reports whether Raft can dequeue a proposal of node i now.
func (m *model) takeable(s *state, i int) bool {
	r := &s.nodes[i].raft
	switch {
	case r.leads:
		return r.room(m)
	case r.leader == 0:
		return true
	default:
		return (r.published() || m.rules.broken.forwardEarly) && s.freeNetwork(m) >= 0
	}
}

func (s *state) freeNetwork(m *model) int {
	for k := range m.forwards {
		if s.network[k].kind == 0 {
			return int(k)
		}
	}
	return -1
}

// takeProposal appends the proposal on a leader, forwards it on a follower, or drops it if no
// leader is known.
func (m *model) takeProposal(s *state, i int, x *slot) {
	r := &s.nodes[i].raft
	switch {
	case r.leads:
		r.push(x.e)
		x.phase = proposalAway
	case r.leader == 0:
		m.gone(s, i, x, false)
	default:
		s.network[s.freeNetwork(m)] = x.e
		x.phase = proposalAway
	}
}
