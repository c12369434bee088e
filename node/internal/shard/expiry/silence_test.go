package expiry

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// unheard is the reply of one of three voters about a session that it has never heard.
func unheard(replica, lastToken uint64, left time.Duration) *wire.SilenceReply {
	return &wire.SilenceReply{Voter: &wire.VoterState{Replica: replica, Voters: 3}, LastToken: lastToken, Left: []int64{int64(left)}, Silence: []int64{-1}}
}

// A poll waits for a slow voter that can outvote a restarted voter, but not long for a dead voter.
func TestSilencePoll_SlowVoter(t *testing.T) {
	for delay, wantSilent := range map[time.Duration]bool{300 * time.Millisecond: true, time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			replies := make(chan *wire.SilenceReply, 3)
			replies <- unheard(1, 0, -time.Second)
			replies <- unheard(2, 0, 8*time.Second)
			defer time.AfterFunc(delay, func() { replies <- unheard(3, 0, -time.Second) }).Stop()
			poll, began := newSilencePoll(env.NewVirtual(time.Now()), 1), time.Now()
			poll.collect(t.Context(), replies, time.Minute, time.Second)
			if got, took := owner.Silent(poll.answers[0], poll.asked), time.Since(began); got != wantSilent || took > time.Second {
				t.Errorf("delay %v: got silence %v after %v, want %v within 1s", delay, got, took, wantSilent)
			}
		})
	}
}

// The second step of a recall needs a majority that has applied the first, and covers its promises.
func TestSessionTracker_Judge_Recall(t *testing.T) {
	for lastToken, wantRecalls := range map[uint64]int{6: 0, 7: 1} {
		synctest.Test(t, func(t *testing.T) {
			rt := &base.Runtime{Clock: env.NewVirtual(time.Now())}
			r := &New(rt, 1, nil, idleOwner{}).sessions
			s := fsm.Session{ID: 1, TTL: 10 * time.Second, Silence: time.Minute, Heard: 7, Promised: true, Recalled: true}
			r.addLocked(s, rt.Clock.Now())
			poll := newSilencePoll(rt.Clock, 1)
			poll.add(unheard(1, 7, -time.Second), poll.asked)
			poll.add(unheard(2, lastToken, 8*time.Second), poll.asked)
			expired, recalls := r.judge(poll, []fsm.Session{s})
			if len(expired) != 0 || len(recalls) != wantRecalls {
				t.Fatalf("voter at token %d: got %v expired and %v recalled, want %d recalls", lastToken, expired, recalls, wantRecalls)
			}
			for _, c := range recalls {
				if left := fsm.SessionLimit(s.TTL) - time.Duration(c.GetSilence()); left != 8*time.Second {
					t.Errorf("got %v left, want the promised 8s", left)
				}
			}
		})
	}
}

// An outage delays the end of a silent session only once, and only if it was long enough to cause the silence.
func TestSessionTracker_Judge_Outage(t *testing.T) {
	for _, c := range []struct {
		outage      time.Duration
		recalled    bool
		wantExpired int
	}{
		{outage: 6 * time.Second},
		{outage: 6 * time.Second, recalled: true, wantExpired: 1},
		{outage: 3 * time.Second, wantExpired: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			rt := &base.Runtime{Clock: env.NewVirtual(time.Now())}
			time.Sleep(time.Minute)
			r := &New(rt, 1, nil, idleOwner{}).sessions
			s := fsm.Session{ID: 1, TTL: 10 * time.Second, Silence: time.Minute, Promised: true, Recalled: c.recalled}
			r.outage = Outage{end: rt.Clock.Now(), length: c.outage}
			r.addLocked(s, r.outage.end)
			poll := newSilencePoll(rt.Clock, 1)
			poll.add(unheard(1, 0, -time.Second), poll.asked)
			poll.add(unheard(2, 0, -time.Second), poll.asked)
			if expired, recalls := r.judge(poll, []fsm.Session{s}); len(expired) != c.wantExpired || len(recalls) != 1-c.wantExpired {
				t.Errorf("%+v: got %v expired and %v recalled", c, expired, recalls)
			}
		})
	}
}

// A late expiry loop postpones the owner's own grants, but not the question to the voters.
func TestSessionTracker_Lateness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl, late = 5 * time.Second, time.Second
		rt := &base.Runtime{Clock: env.NewVirtual(time.Now())}
		r := &New(rt, 1, nil, idleOwner{}).sessions
		r.addLocked(fsm.Session{ID: 1, TTL: ttl, Promised: true}, rt.Clock.Now())
		r.recordLateness(late)
		if got, want := r.nextCheck()-rt.Clock.Now(), owner.Stretch(ttl)+late; got != want {
			t.Errorf("after a grant: got the next check in %v, want %v", got, want)
		}
		time.Sleep(ttl / 2)
		r.promised([]*wire.SessionRef{{Session: 1, Ttl: int64(ttl)}}, []wire.RenewReply_Answer{wire.RenewReply_PROMISED})
		r.recordLateness(late)
		if got, want := r.nextCheck()-rt.Clock.Now(), owner.Stretch(ttl); got != want {
			t.Errorf("after a promise: got the next check in %v, want %v", got, want)
		}
	})
}

type idleOwner struct{ Owner }

func (idleOwner) HistoryBytes() int64 { return 0 }
