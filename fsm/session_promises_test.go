//go:build integration

package fsm

import (
	"strconv"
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

// A claim rewrites a limited number of the sessions that the voters keep alive. The rest follow later.
func TestMachine_Claim_FoldsPromisedSessionsInTurn(t *testing.T) {
	s := owned(t)
	s.do(raiseOp(5))
	for i := range maxFolded + 1 {
		nonce := make([]byte, NonceSize)
		copy(nonce, strconv.Itoa(i))
		open := &fsmpb.OpenSession{Node: "a", Incarnation: 1, Ttl: int64(time.Second), Nonce: nonce, Promised: true}
		s.entry(inFormat5(s.stamp, &fsmpb.Op{Kind: &fsmpb.Op_OpenSession{OpenSession: open}}))
	}
	for _, want := range []int{maxFolded, maxFolded + 1} {
		for range maxWaits + 1 {
			last := s.m.Claim()
			s.entry(claimEntry(&fsmpb.Claim{Node: "a", Incarnation: 1, Term: last.Term + 1, Lease: 1, Replaces: uint64(last.Token), Waited: int64(time.Second)}))
		}
		got := 0
		for _, x := range s.m.state.sessions {
			if x.life.Silence > 0 {
				got++
			}
		}
		if got != want {
			t.Errorf("got %d rewritten sessions, want %d", got, want)
		}
	}
}
