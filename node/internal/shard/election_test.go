package shard

import (
	"slices"
	"testing"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// At most one voter campaigns, and only if a majority has lost the leader and no voter objects.
func TestShouldCampaign(t *testing.T) {
	type replies = []*wire.CanvassReply
	lost := func(term, last uint64) *wire.CanvassReply {
		return &wire.CanvassReply{Opinion: wire.CanvassReply_LEADER_LOST, Term: term, LastIndex: last}
	}
	slow := lost(2, 9)
	slow.SlowApply = true
	alive := &wire.CanvassReply{Opinion: wire.CanvassReply_LEADER_ALIVE}
	for name, x := range map[string]struct {
		replies replies
		want    []int
	}{
		"PreferredOfEquals":  {replies{nil, lost(2, 9), lost(2, 9)}, []int{1}},
		"LongestLog":         {replies{nil, lost(2, 8), lost(2, 9)}, []int{2}},
		"SlowApply":          {replies{nil, slow, lost(2, 9)}, []int{2}},
		"SlowWithLongestLog": {replies{nil, lost(2, 8), slow}, []int{2}},
		"AllSlow":            {replies{nil, slow, slow}, []int{1}},
		"LaterTerm":          {replies{nil, lost(2, 9), lost(3, 9)}, nil},
		"Alone":              {replies{nil, lost(2, 9), nil}, nil},
		"Abstention":         {replies{nil, lost(2, 9), {}}, nil},
		"Half":               {replies{nil, nil, lost(2, 9), lost(2, 9)}, nil},
		"LeaderAnswers":      {replies{alive, lost(2, 9), lost(2, 9)}, nil},
		"ThreeOfFive":        {replies{nil, {}, lost(2, 9), lost(2, 9), lost(2, 9)}, []int{2}},
	} {
		var got []int
		for i, r := range x.replies {
			if r.GetOpinion() == wire.CanvassReply_LEADER_LOST && shouldCampaign(x.replies, i) {
				got = append(got, i)
			}
		}
		if !slices.Equal(got, x.want) {
			t.Errorf("%s: got candidates %v, want %v", name, got, x.want)
		}
	}
}
