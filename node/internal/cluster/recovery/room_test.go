package recovery

import (
	"slices"
	"testing"

	"github.com/oarlock/oarlock/node/internal/shard"
)

// A finding decides only between copies at the same position.
func TestBudget_CandidatesAvoidDoubt(t *testing.T) {
	for name, tt := range map[string]struct {
		outvotedIndex uint64 // of the copy on node a; the healthy copy on node b has index 5
		wantCopy      string
		wantSources   []string
	}{
		"SamePosition":  {5, "b", []string{"b", "c", "a"}},
		"OutvotedAhead": {6, "a", []string{"a", "b", "c"}},
	} {
		with := func(c Copy) report { return report{HasRoom: true, Shards: map[int]shardReport{1: {Copy: c}}} }
		v := survey{reports: map[string]report{
			"a": with(Copy{Position: Position{1, tt.outvotedIndex}, Node: "a", Doubt: shard.Outvoted}),
			"b": with(Copy{Position: Position{1, 5}, Node: "b"}),
			"c": with(Copy{}),
		}}
		copies := v.copies(1)
		step := Step{Stopped: Stopped{Shard: 1, Copies: copies}, Origin: FromCopy, Source: copies[0]}
		b := budget{nodes: v.survivors(), measured: map[string]measurement{"a": {}, "b": {}, "c": {}}}
		var sources []string
		for _, c := range b.candidates(v, step) {
			sources = append(sources, c.node)
		}
		if step.Source.Node != tt.wantCopy || !slices.Equal(sources, tt.wantSources) {
			t.Errorf("%s: got the copy of %s and the sources %v, want %s and %v", name, step.Source.Node, sources, tt.wantCopy, tt.wantSources)
		}
	}
}
