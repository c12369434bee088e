package raftnet

import (
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// A notice waits for up to holdFactor times as long as its entry took to be committed, at least pulseDelay and at most longestHold. Until the next entry that one has to be applied, and its
// callers answered and heard again: with 512 on 16 shards twice as long does for 61 % of the entries, four times for 89 %.
const (
	holdFactor  = 4
	longestHold = 20 * time.Millisecond
)

// notices are the commit notices that wait on a connection. A notice is the message without entries by which a leader says that it has committed one. It costs a follower a step and an
// answer, and the shard's next entries say the same. So while those have been following closely it waits for them, and is left out if they come: Raft allows any message to be lost or late.
// Where writes are rare it does not wait, since watches on the follower's node wait for it.
type notices struct {
	serves func(shard uint64) bool // Config.Serves
	shards map[uint64]*pace
	due    time.Time // none waits for longer; zero: none has since overdue was called
}

// pace is how closely the entries of one shard follow its notices.
type pace struct {
	sent  time.Time  // the last entries
	until time.Time  // entries follow the first notice since then closely if they come before; zero: there was none
	close bool       // the last ones did
	held  pb.Message // the notice that waits, if waits
	waits bool
}

// pass appends to out what is to be sent for m, which comes now: m itself unless it waits, behind a notice that is not to be overtaken by it.
func (n *notices) pass(out []pb.Message, m *pb.Message, now time.Time) []pb.Message {
	p := n.shards[m.ShardID]
	switch {
	case m.Type == pb.Replicate && len(m.Entries) > 0:
		n.entries(m.ShardID, now)
	case p == nil, m.Type == pb.Heartbeat:
	case m.Type != pb.Replicate: // such as the answer to a read, which waits for that commit
		out = p.release(out)
	case p.holds(now) && n.serves(m.ShardID):
		p.held, p.waits = *m, true
		n.dueBy(p.until)
		return out
	default:
		p.waits = false
	}
	return append(out, *m)
}

// entries notes that some of the shard are sent.
func (n *notices) entries(shard uint64, now time.Time) {
	p := n.shards[shard]
	if p == nil {
		p = &pace{}
		n.shards[shard] = p
	}
	if !p.until.IsZero() {
		p.close = now.Before(p.until)
	}
	p.sent, p.until, p.waits = now, time.Time{}, false
}

// holds notes a notice, and says whether it may wait.
func (p *pace) holds(now time.Time) bool {
	if p.until.IsZero() {
		p.until = now.Add(min(max(holdFactor*now.Sub(p.sent), pulseDelay), longestHold))
	}
	return p.close && now.Before(p.until)
}

// release appends the notice that waits, if one does.
func (p *pace) release(out []pb.Message) []pb.Message {
	if !p.waits {
		return out
	}
	p.waits = false
	return append(out, p.held)
}

func (n *notices) dueBy(t time.Time) {
	if n.due.IsZero() || t.Before(n.due) {
		n.due = t
	}
}

// overdue appends the notices whose time is up.
func (n *notices) overdue(out []pb.Message, now time.Time) []pb.Message {
	n.due = time.Time{}
	for _, p := range n.shards {
		if p.waits && now.Before(p.until) {
			n.dueBy(p.until)
		} else {
			out = p.release(out)
		}
	}
	return out
}
