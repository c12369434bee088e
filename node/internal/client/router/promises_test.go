package router

import (
	"slices"
	"testing"

	"github.com/oarlock/oarlock/node/internal/wire"
)

// A majority's promise counts at once, although another session is recalled and a voter is silent.
func TestRenewal_Count(t *testing.T) {
	x := &Renewal{Router: &Router{}, Sessions: make([]*wire.SessionRef, 2), pending: 3}
	for replica, want := range [][]wire.RenewReply_Answer{nil, {wire.RenewReply_RECALLED, wire.RenewReply_KEPT}} {
		voter := &wire.VoterState{Replica: uint64(replica), Voters: 3}
		got := x.count(voterReply{voter: voter, answers: []wire.RenewReply_Answer{wire.RenewReply_RECALLED, wire.RenewReply_PROMISED}})
		if !slices.Equal(got, want) {
			t.Errorf("reply %d: got %v, want %v", replica, got, want)
		}
	}
}
