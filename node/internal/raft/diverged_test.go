package raft

import (
	"testing"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// Only a leader that must have the anchor, and provably has another entry there, contradicts it.
func TestAnchor_Contradicts(t *testing.T) {
	a := &anchor{index: 100, term: 5, startTerm: 6}
	for name, c := range map[string]struct {
		m    pb.Message
		want bool
	}{
		"Continues":        {pb.Message{Term: 7, LogIndex: 100, LogTerm: 5, Entries: []pb.Entry{{Index: 101, Term: 7}}}, false},
		"RepeatsOldOnes":   {pb.Message{Term: 7, LogIndex: 90, LogTerm: 4, Entries: []pb.Entry{{Index: 91, Term: 5}}}, false},
		"DeposedLeader":    {pb.Message{Term: 4, LogIndex: 120, LogTerm: 4}, false},
		"NewerTermEarlier": {pb.Message{Term: 6, LogIndex: 90, LogTerm: 5, Entries: []pb.Entry{{Index: 91, Term: 6}}}, true},
		"OtherTermThere":   {pb.Message{Term: 7, LogIndex: 100, LogTerm: 6}, true},
		"LogEndsThere":     {pb.Message{Term: 6, LogIndex: 90, LogTerm: 5, Hint: 100}, false},
		"LogEndsEarlier":   {pb.Message{Term: 6, LogIndex: 90, LogTerm: 5, Hint: 99}, true},
		"OlderTermLater":   {pb.Message{Term: 7, LogIndex: 120, LogTerm: 4}, true},
	} {
		c.m.Type = pb.Replicate
		if got := a.contradicts(&c.m); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
