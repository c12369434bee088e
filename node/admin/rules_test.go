package admin

import (
	"slices"
	"testing"

	"github.com/oarlock/oarlock/node"
)

// The reason names the least ready node first, and offers a rollback only if all nodes have caught up.
func TestReadinessOf(t *testing.T) {
	const rollBack = ". If this lasts, read the log of b, and restart only that node with the previous release or a fix"
	for name, tt := range map[string]struct {
		stages      [3]startupStage
		wantReason  string
		wantUnready []string
	}{
		"AllReady": {stages: [3]startupStage{stageReady, stageReady, stageReady}},
		"BrokenRelease": {
			stages:     [3]startupStage{stageReady, stageAwaitingWork, stageReady},
			wantReason: "node b is not ready: why" + rollBack, wantUnready: []string{"b"},
		},
		"SilentComesFirst": {
			stages:     [3]startupStage{stageAwaitingWork, stageCatchingUp, stageSilent},
			wantReason: "node c is not ready: why (also not ready: nodes b and a)", wantUnready: []string{"c", "b", "a"},
		},
	} {
		var nodes []nodeReadiness
		for i, id := range []string{"a", "b", "c"} {
			nodes = append(nodes, nodeReadiness{id, id, tt.stages[i], "why"})
		}
		got := readinessOf(nodes)
		if !slices.Equal(got.Unready, tt.wantUnready) || got.Reason != tt.wantReason || got.Started != (tt.wantReason == "") {
			t.Errorf("%s: got %+v, want %+v", name, got, tt)
		}
	}
}

// A node that is down is listed while it has replicas, and afterwards unless it was removed or replaced.
func TestCurrentMembers(t *testing.T) {
	for name, tt := range map[string]struct {
		state               node.MemberState
		removed             bool
		otherName           string
		wantListedAfterward bool
	}{
		"Suspect":    {state: node.MemberSuspect, otherName: "old", wantListedAfterward: true},
		"Failed":     {state: node.MemberFailed, otherName: "new", wantListedAfterward: true},
		"Left":       {state: node.MemberLeft, otherName: "new", wantListedAfterward: true},
		"SharedName": {state: node.MemberFailed, otherName: "old"},
		"Removed":    {state: node.MemberFailed, removed: true, otherName: "new"},
	} {
		h := node.Health{Members: []node.MemberHealth{
			{Member: node.Member{ID: "lost", Name: "old", State: tt.state}, Removed: tt.removed, Replicas: 1},
			{Member: node.Member{ID: "other", Name: tt.otherName, State: node.MemberAlive}, Up: true},
		}}
		if len(currentMembers(h)) != len(h.Members) {
			t.Errorf("%s: a node with a replica is not listed", name)
		}
		h.Members[0].Replicas = 0
		if isListed := len(currentMembers(h)) == len(h.Members); isListed != tt.wantListedAfterward {
			t.Errorf("%s: got the node listed without replicas: %t, want %t", name, isListed, tt.wantListedAfterward)
		}
	}
}

// A link leads to the other node's machine, and never has credentials or another scheme.
func TestDashboardURL(t *testing.T) {
	for _, tt := range []struct{ announced, nodeAddr, want string }{
		{"https://app-1.test/admin/", "10.0.0.1:7401", "https://app-1.test/admin/ui/overview"},
		{"http://[::]:8401", "10.0.0.1:7401", "http://10.0.0.1:8401/ui/overview"},
		{"http://0.0.0.0:8401", "[fd00::1]:7401", "http://[fd00::1]:8401/ui/overview"},
		{"http://127.0.0.1:8401", "127.0.0.1:7401", "http://127.0.0.1:8401/ui/overview"},
		{"http://127.0.0.1:8401", "10.0.0.1:7401", ""},
		{"http://localhost:8401", "app-1.test:7401", ""},
		{"http://ops:secret@app-1.test", "10.0.0.1:7401", ""},
		{"http://app-1.test/#token=secret", "10.0.0.1:7401", ""},
		{"ftp://app-1.test", "10.0.0.1:7401", ""},
		{"app-1.test:8401", "10.0.0.1:7401", ""},
	} {
		if got := dashboardURL(tt.announced, tt.nodeAddr); got != tt.want {
			t.Errorf("%s at %s: got %q, want %q", tt.announced, tt.nodeAddr, got, tt.want)
		}
	}
}
