package place

import (
	"slices"
	"strings"
	"testing"
)

// Each letter is a node. Nodes that no field names stay.
func TestRescue(t *testing.T) {
	for name, tt := range map[string]struct {
		layout, spare, voters                         string
		stopping, down, gone, lagging, drained, young string
		started                                       string // seconds ago; all nodes are then New
		ephemeral, lingers                            bool
		want                                          string // sorted; empty for no move
	}{
		"Restart":              {layout: "abc", spare: "de", stopping: "a"},
		"RestartOfOnlyReplica": {layout: "a", spare: "de", stopping: "a"},
		"AllStop":              {layout: "abc", spare: "d", stopping: "abcd"},
		"TwoStop":              {layout: "abc", spare: "de", stopping: "ab", want: "cde"},
		"BesideAbsent":         {layout: "abc", spare: "d", stopping: "a", down: "b", want: "acd"},
		"BesideLagging":        {layout: "abc", spare: "d", stopping: "a", lagging: "b", want: "acd"},
		"NoSpare":              {layout: "abc", stopping: "ab"},
		"NoQuorum":             {layout: "abc", spare: "de", stopping: "a", down: "bc"},
		"FiveShrink":           {layout: "abcde", stopping: "a", down: "de", want: "abc"},
		"Ephemeral":            {layout: "abc", spare: "de", stopping: "a", drained: "d", ephemeral: true, want: "bce"},
		"EphemeralToDrained":   {layout: "abc", spare: "def", stopping: "abc", drained: "def", ephemeral: true, want: "def"},
		"EphemeralSurvivor":    {layout: "abc", stopping: "a", down: "b", ephemeral: true, want: "c"},
		"DelayKeepsThree":      {layout: "abc", stopping: "ab", ephemeral: true, lingers: true},
		"DelayKeepsFive":       {layout: "abcde", stopping: "a", ephemeral: true, lingers: true},
		"DelayReplaces":        {layout: "abc", spare: "d", stopping: "a", ephemeral: true, lingers: true, want: "bcd"},
		"NewReplicaDied":       {layout: "bcd", voters: "abc", spare: "ae", stopping: "a", down: "d", ephemeral: true, want: "bce"},
		"LostToDrained":        {layout: "abc", spare: "d", gone: "a", drained: "d", want: "bcd"},
		"LostIsLeftToNext":     {layout: "abc", spare: "de", gone: "a", drained: "d"},
		"LostToProven":         {layout: "abc", spare: "def", gone: "a", young: "fd", want: "bce"},
		"LostToYoungest":       {layout: "abc", spare: "def", gone: "a", young: "bfed", want: "bcf"},
		"StopBesideYoung":      {layout: "abc", spare: "defgh", stopping: "a", started: "bdefh", ephemeral: true, want: "bcg"},
		"LostBesideYoung":      {layout: "abc", spare: "def", gone: "a", young: "bfed", started: "bfe", want: "bcd"},
	} {
		t.Run(name, func(t *testing.T) {
			in := Input{Replicas: 3, Moves: 1, Shards: []Shard{{Nodes: strings.Split(tt.layout, ""), Voters: strings.Split(tt.voters, "")}}}
			stops := Stops{
				Nodes: map[string]Presence{}, Unproven: strings.Split(tt.young, ""),
				Lags: func(_ int, id string) bool { return id == tt.lagging },
			}
			for id := range strings.SplitSeq(tt.layout+tt.spare, "") {
				among := func(ids string) bool { return strings.Contains(ids, id) }
				n := Node{ID: id, State: Away} // as a new planner sees every node
				n.New, n.Young = tt.started != "", among(tt.started)
				switch {
				case among(tt.gone):
					n.State = Gone
				case among(tt.drained), tt.ephemeral && among(tt.stopping) && !tt.lingers:
					n.State = Leaving
				}
				in.Nodes = append(in.Nodes, n)
				stops.Nodes[id] = Presence{
					Running: !among(tt.down + tt.gone), Stopping: among(tt.stopping), Ephemeral: tt.ephemeral,
					Lingers: tt.lingers && among(tt.stopping), Reserve: n.State == Leaving,
				}
			}
			got := ""
			for _, m := range Rescue(in, stops) {
				got += strings.Join(slices.Sorted(slices.Values(m.Nodes)), "")
			}
			if got != tt.want {
				t.Errorf("got the layout %q, want %q", got, tt.want)
			}
		})
	}
}
