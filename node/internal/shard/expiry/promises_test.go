package expiry

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// A voter does not answer while its log is two memberships ahead, and counts a new membership as contact.
func TestPromises_MembershipChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, refs := NewPromises(env.NewVirtual(time.Now())), []*wire.SessionRef{{Session: 1, Ttl: int64(time.Second)}}
		p.SawCommitted(5)
		time.Sleep(time.Minute)
		p.SetMembers(&wire.VoterState{Change: 3}, 5)
		if got := p.Silence(refs, 3); got.GetVoter() == nil || got.GetLeft()[0] >= 0 {
			t.Errorf("before the change: got %v, want silence", got)
		}
		if got := p.Silence(refs, 6); got.GetVoter() != nil {
			t.Errorf("during the change: got %v, want no voter", got)
		}
		p.SetMembers(&wire.VoterState{Change: 6}, 6)
		p.SetMembers(&wire.VoterState{Change: 3}, 5) // An earlier read finishes late.
		if got := p.Silence(refs, 6); got.GetVoter() == nil || got.GetLeft()[0] <= int64(time.Second) {
			t.Errorf("after the change: got %v, want a whole TTL", got)
		}
	})
}

// A voter tells an ended session from a session that it has not applied yet.
func TestPromises_Renew(t *testing.T) {
	p := NewPromises(env.NewVirtual(time.Now()))
	p.noteLogged(2, true)
	got := p.Renew([]*wire.SessionRef{{Session: 1, Ttl: 1}, {Session: 2, Ttl: 1}, {Session: 3, Ttl: 1}, {Session: 2, Ttl: -1}}, nil).GetAnswers()
	want := []wire.RenewReply_Answer{wire.RenewReply_GONE, wire.RenewReply_PROMISED, wire.RenewReply_PROMISED, wire.RenewReply_BUSY}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	p.noteLogged(2, false)
	if got := p.Renew([]*wire.SessionRef{{Session: 2, Ttl: 1}}, nil).GetAnswers(); got[0] != wire.RenewReply_RECALLED {
		t.Errorf("got %v after a recall, want a refusal", got)
	}
}

// A replica's promises count under no membership until it has read from a quorum, even if only as a learner.
func TestPromises_Renew_AfterStart(t *testing.T) {
	p, log := NewPromises(env.NewVirtual(time.Now())), &wire.ReplicaLog{Replica: 1}
	if got := p.Renew(nil, log); got.GetLogs() != nil || got.GetVoters() != nil {
		t.Errorf("before the first read: got %v, want no replica", got)
	}
	p.SetMembers(nil, 5)
	if got := p.Renew(nil, log); len(got.GetLogs()) != 1 || got.GetVoters() != nil {
		t.Errorf("as a learner: got %v, want a log and no voter", got)
	}
}
