package session

import (
	"testing"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// A grant whose forced release overtook it is never used, whatever the order of the lists.
func TestSession_Attach_AfterGrantList(t *testing.T) {
	s := &Session{manager: &Manager{listener: noticeListener{running: true}}, holds: map[*Grant]struct{}{}}
	s.manager.listener.init(s.manager)
	s.readGrantList(owner.GrantList{Index: 9, LastToken: 3, Held: []uint64{2}})
	s.readGrantList(owner.GrantList{Index: 8, LastToken: 3, Held: []uint64{2, 3}})
	for token, want := range map[fsm.Token]bool{2: true, 3: false, 4: true} {
		g := newGrant()
		g.hold.Init(nil, token, nil)
		if got := s.attach(g, 0); got != want {
			t.Errorf("token %d: got attached %v, want %v", token, got, want)
		}
	}
}
