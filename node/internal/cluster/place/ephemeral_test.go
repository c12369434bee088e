package place

import (
	"slices"
	"testing"
)

// Only an ephemeral voter lets new nodes form its shard's majority.
func TestNext_LoneVoter(t *testing.T) {
	for _, layout := range []string{"a", "a,gone,lost@a"} {
		for _, ephemeral := range []bool{false, true} {
			in := Input{Replicas: 3, Moves: 1, Nodes: nodes(t, "a b!new c!new"), Shards: shards(layout)}
			in.Nodes[0].Ephemeral = ephemeral
			if got := Next(in); (len(got) > 0) != ephemeral {
				t.Errorf("layout %s, ephemeral = %v: got %v, want a move only for an ephemeral voter", layout, ephemeral, got)
			}
		}
	}
}

// A new planner takes all nodes for new. It still gives no shard a second node that is on probation.
func TestNext_BesideProbation(t *testing.T) {
	in := Input{Replicas: 3, Moves: 1, Nodes: nodes(t, "a!new b!new c!leaving doomed*9!new old!new"), Shards: shards("a,b,c")}
	in.Nodes[1].OnProbation, in.Nodes[3].OnProbation = true, true
	if got := Next(in); len(got) != 1 || !slices.Contains(got[0].Nodes, "old") {
		t.Errorf("got %v, want a move to the old node", got)
	}
}
