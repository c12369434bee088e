package raft

import (
	"testing"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// A fixedLog has its entries at their indexes. Zero entries are compacted.
type fixedLog []pb.Entry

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
