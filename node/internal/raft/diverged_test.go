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

// A fixedLog has its entries at their indexes. Zero entries are compacted.
type fixedLog []pb.Entry

func (l fixedLog) EntryIfReadable(_, _, index uint64) pb.Entry { return l[index] }

func (l fixedLog) EntryAt(_, _, index uint64) pb.Entry { return l[index] }

func (l fixedLog) Last(_, _ uint64) uint64 { return uint64(len(l) - 1) }

func TestVoterDiffers(t *testing.T) {
	candidate := fixedLog{2: {Term: 5, Key: 20}, 3: {Term: 7}, 4: {Term: 7, Key: 40}}
	for name, tt := range map[string]struct {
		index, term, key uint64 // of the voter's last entry
		want             bool
	}{
		"OlderRelease":      {},
		"Compacted":         {index: 1, term: 5, key: 10},
		"SameProposal":      {index: 4, term: 7, key: 40},
		"SameStartOfTerm":   {index: 3, term: 7},
		"UncommittedLater":  {index: 2, term: 6, key: 21},
		"UncommittedOlder":  {index: 4, term: 5, key: 41},
		"OtherProposal":     {index: 4, term: 7, key: 41, want: true},
		"TermBeginsEarlier": {index: 2, term: 7, key: 21, want: true},
		"TermBeginsLater":   {index: 4, term: 7, want: true},
	} {
		vote := pb.Message{Type: pb.RequestVoteResp, LogIndex: tt.index, LogTerm: tt.term, HintHigh: tt.key}
		if got := voterDiffers(candidate, &vote); got != tt.want {
			t.Errorf("%s: got %t, want %t", name, got, tt.want)
		}
	}
}
