package raftnet

import (
	"slices"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// A busy shard announces its commits with the first entries that it sends after minCommitDelay, or
// alone after maxCommitDelay.
const (
	minCommitDelay = 14 * time.Millisecond
	maxCommitDelay = 20 * time.Millisecond
)

// lateCommits holds the messages with which the leaders of busy shards only announce commits. That saves
// half of the messages, and lets followers apply several entries at a time. No write waits for a
// follower to apply it.
type lateCommits struct {
	held  map[commitRoute]pb.Message // the newest announcement for each follower
	since time.Time                  // when held was last empty
	timer *time.Timer                // fires maxCommitDelay after that
}

type commitRoute struct{ shard, to uint64 }

// add appends to out what is sent now in place of m.
func (l *lateCommits) add(out []pb.Message, m pb.Message, busy bool) []pb.Message {
	route := commitRoute{m.ShardID, m.To}
	if busy && onlyCommits(&m) {
		if len(l.held) == 0 {
			l.since = time.Now()
			l.timer.Reset(maxCommitDelay)
		}
		l.held[route] = m
		return out
	}
	held, ok := l.held[route]
	if !ok {
		return append(out, m)
	}
	switch m.Type {
	case pb.Replicate:
		// A follower must know that a membership change is committed before it gets the next one.
		mayWait := busy && !l.due() && !slices.ContainsFunc(m.Entries, isChange)
		if mayWait && m.Commit == held.Commit {
			m.Commit = 0 // A follower ignores a commit index below its own.
		} else {
			delete(l.held, route)
		}
	case pb.ReadIndexResp: // The follower's read waits for the commit.
		out = append(out, held)
		delete(l.held, route)
	}
	return append(out, m)
}

func (l *lateCommits) due() bool { return len(l.held) > 0 && time.Since(l.since) >= minCommitDelay }

// release appends the held messages to out if they are due.
func (l *lateCommits) release(out []pb.Message) []pb.Message {
	if !l.due() {
		return out
	}
	for _, m := range l.held {
		out = append(out, m)
	}
	clear(l.held)
	l.timer.Stop()
	return out
}

// onlyCommits reports whether m says no more than that the entries sent so far are committed.
func onlyCommits(m *pb.Message) bool {
	return m.Type == pb.Replicate && len(m.Entries) == 0 && m.Commit == m.LogIndex
}

func isChange(e pb.Entry) bool { return e.Type == pb.ConfigChangeEntry }
