package raftnet

import (
	"sync"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// InSyncAt returns the last time at which a remote replica is known to have been in contact with the
// leader here, and to have had all committed entries. It returns the zero time if that has not
// happened in the given term.
func (f *Factory) InSyncAt(shard, replica, term uint64) time.Time {
	t := &f.followers
	t.mu.Lock()
	defer t.mu.Unlock()
	if g := t.shards[shard]; g.term == term && g.replicas[replica] != nil {
		return g.replicas[replica].inSyncAt
	}
	return time.Time{}
}

// followers derives the progress of remote replicas from their responses, because dragonboat does not
// publish it. Tracking needs no message of its own.
type followers struct {
	committed func(shard, replica uint64) uint64

	mu     sync.Mutex // guards shards and what it points to
	shards map[uint64]followersInTerm
}

// followersInTerm holds the followers of one shard in the newest term in which any has responded.
type followersInTerm struct {
	term     uint64
	replicas map[uint64]*progress
}

// progress is a leader's view of one follower.
type progress struct {
	match    uint64 // the last acknowledged entry
	inSyncAt time.Time
	// The follower has yet to acknowledge goal, which was the commit index at goalAt.
	goal   uint64
	goalAt time.Time
}

// respond records a response. Under steady writes the slowest follower never has the newest committed
// entry, so a follower that reaches an earlier commit index is in sync as of that earlier time.
func (p *progress) respond(acknowledged, committed uint64, now time.Time) {
	p.match = max(p.match, acknowledged)
	switch {
	case p.match >= committed:
		p.inSyncAt = now
	case p.match >= p.goal:
		p.inSyncAt = p.goalAt
	default:
		return
	}
	p.goal, p.goalAt = committed, now
}

// received records the responses to the leaders here.
func (t *followers) received(messages []pb.Message) {
	for i := range messages {
		switch m := &messages[i]; {
		case m.Type == pb.ReplicateResp && !m.Reject:
			t.record(m.ShardID, ackOf(m))
		case m.Type == pb.HeartbeatResp:
			t.record(m.ShardID, ack{from: m.From, to: m.To, term: m.Term})
		}
	}
}

// answered records the answer to a roll call, which replaces the heartbeats of sleeping shards.
func (t *followers) answered(calls []Call) {
	for _, c := range calls {
		if !c.At.Busy() {
			t.record(c.Shard, ack{from: c.To, to: c.At.Leader, term: c.At.Term})
		}
	}
}

func (t *followers) record(shard uint64, a ack) {
	committed := t.committed(shard, a.to)
	if committed == 0 { // No such replica is here.
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	g := t.shards[shard]
	if a.term < g.term {
		return
	}
	if a.term > g.term || g.replicas == nil {
		g = followersInTerm{term: a.term, replicas: map[uint64]*progress{}}
		t.shards[shard] = g
	}
	if g.replicas[a.from] == nil {
		g.replicas[a.from] = &progress{}
	}
	g.replicas[a.from].respond(a.index, committed, time.Now())
}
