package fsm

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

func promisedRenewOp(id, heard Token) *fsmpb.Op {
	r := &fsmpb.Renew{Ids: []uint64{uint64(id)}, Ttls: []int64{int64(time.Hour)}, Heard: []uint64{uint64(heard)}, Promised: true}
	return &fsmpb.Op{Kind: &fsmpb.Op_Renew{Renew: r}}
}

func recallOp(id, heard Token) *fsmpb.Op {
	c := &fsmpb.Checkpoint{Sessions: []*fsmpb.Checkpoint_Silence{{Id: uint64(id), Heard: uint64(heard)}}, Recall: true}
	return &fsmpb.Op{Kind: &fsmpb.Op_Checkpoint{Checkpoint: c}}
}

func inFormat5(stamp Token, op *fsmpb.Op) *fsmpb.Entry {
	e := batchEntry(stamp, op)
	e.Version = 5
	return e
}

// A session passes to the voters in one step and back in two. An overtaken entry takes no step.
func TestMachine_Promises(t *testing.T) {
	s := owned(t)
	id := s.session("a")
	s.do(raiseOp(4))
	if s.m.Takes(promisedRenewOp(id, id)) || s.m.Takes(recallOp(id, id)) {
		t.Error("got promises in format 4")
	}
	s.do(raiseOp(5))
	for i, step := range []struct {
		op                                    func(id, heard Token) *fsmpb.Op
		overtaken, wantPromised, wantRecalled bool
	}{
		{op: promisedRenewOp, wantPromised: true},
		{op: recallOp, overtaken: true, wantPromised: true},
		{op: recallOp, wantPromised: true, wantRecalled: true},
		{op: promisedRenewOp, wantPromised: true},
		{op: recallOp, wantPromised: true, wantRecalled: true},
		{op: recallOp},
		{op: promisedRenewOp, overtaken: true},
		{op: promisedRenewOp, wantPromised: true},
	} {
		before, _ := s.m.Session(id)
		if step.overtaken {
			before.Heard--
		}
		s.entry(inFormat5(s.stamp, step.op(id, before.Heard)))
		if got, _ := s.m.Session(id); got.Promised != step.wantPromised || got.Recalled != step.wantRecalled {
			t.Errorf("step %d: got %+v, want %+v", i, got, step)
		}
		checkMirror(t, s.m)
	}
}

// No claim rewrites the sessions that the voters keep alive.
func TestMachine_Claim_LeavesPromisedSessions(t *testing.T) {
	s := owned(t)
	id := s.session("a")
	s.do(raiseOp(5))
	s.entry(inFormat5(s.stamp, promisedRenewOp(id, id)))
	want := s.m.state.sessions[id].life
	for range maxWaits + 2 {
		last := s.m.Claim()
		s.entry(claimEntry(&fsmpb.Claim{Node: "a", Incarnation: 1, Term: last.Term + 1, Lease: 1, Replaces: uint64(last.Token), Waited: 1}))
	}
	if got := s.m.state.sessions[id].life; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
