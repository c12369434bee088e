package expiry

import (
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A replica sends a list from a forced release until the holder has read it.
func TestPromises_GrantLists(t *testing.T) {
	o := newLoneOwner(t, base.PromiseFormat, time.Second)
	kept, _ := o.lock("kept")
	_, forceFirst := o.lock("first")
	_, forceSecond := o.lock("second")
	refs := []*wire.SessionRef{{Session: o.session}}
	if got := o.promises.GrantLists(refs); got != nil {
		t.Errorf("before a release: got %v, want no list", got)
	}
	forceFirst()
	refs[0].GrantsRead = o.machine.Applied()
	forceSecond()
	for range 2 {
		if got := o.promises.GrantLists(refs); len(got) != 1 || !slices.Equal(got[0].GetHeld(), []uint64{kept}) {
			t.Errorf("after the releases: got %v, want only token %d", got, kept)
		}
	}
	refs[0].GrantsRead = o.machine.Applied()
	if got := o.promises.GrantLists(refs); got != nil || len(o.promises.unread) != 0 {
		t.Errorf("after the holder has read it: got %v, want the list forgotten", got)
	}
}

// After a forced release, a holder of release 0.5.0 gets no promises until it has reached an owner.
func TestPromises_RefuseUninformed(t *testing.T) {
	o := newLoneOwner(t, base.PromiseFormat, time.Second)
	_, force := o.lock("l")
	renewAtOwner := func() {
		s, _ := o.machine.Session(fsm.Token(o.session))
		renew := &fsmpb.Renew{Promised: true, Ids: []uint64{o.session}, Ttls: []int64{int64(s.TTL)}, Heard: []uint64{uint64(s.Heard)}}
		o.commit(&fsmpb.Op{Kind: &fsmpb.Op_Renew{Renew: renew}})
	}
	for _, step := range []struct {
		name string
		do   func()
		want wire.RenewReply_Answer
	}{
		{"a restart", func() { o.promises.Load(o.machine) }, wire.RenewReply_PROMISED},
		{"the release", force, wire.RenewReply_RECALLED},
		{"a renewal at the owner", renewAtOwner, wire.RenewReply_PROMISED},
		{"a snapshot", func() { o.promises.Restore(o.machine) }, wire.RenewReply_RECALLED},
		{"another renewal at the owner", renewAtOwner, wire.RenewReply_PROMISED},
	} {
		step.do()
		got := []wire.RenewReply_Answer{wire.RenewReply_PROMISED}
		o.promises.RefuseUninformed([]*wire.SessionRef{{Session: o.session}}, got)
		if got[0] != step.want {
			t.Errorf("after %s: got %v, want %v", step.name, got[0], step.want)
		}
	}
}
