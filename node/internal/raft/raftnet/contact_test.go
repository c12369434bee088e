package raftnet

import (
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"

	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// A granted vote reports the time since the last message of a leader, or since the start.
func TestContacts_Silence(t *testing.T) {
	change := pb.Message{Type: pb.Replicate, Entries: []pb.Entry{{Type: pb.ConfigChangeEntry, Index: 7}}}
	for name, x := range map[string]struct {
		heard []pb.Message // 3 s after the start, and 1 s before the vote
		skew  time.Duration
		want  time.Duration
	}{
		"NothingSinceStart": {want: 4 * time.Second},
		"Heartbeat":         {heard: []pb.Message{{Type: pb.Heartbeat}}, want: time.Second},
		"Entries":           {heard: []pb.Message{{Type: pb.Replicate}}, want: time.Second},
		"Candidate":         {heard: []pb.Message{{Type: pb.RequestVote}}, want: 4 * time.Second},
		"OtherShard":        {heard: []pb.Message{{Type: pb.Heartbeat, ShardID: 2}}, want: 4 * time.Second},
		"ChangePending":     {heard: []pb.Message{change, {Type: pb.Heartbeat, Commit: 6}}, want: 0},
		"ChangeCommitted":   {heard: []pb.Message{change, {Type: pb.Heartbeat, Commit: 7}}, want: time.Second},
		"ForwardedChange":   {heard: []pb.Message{{Type: pb.Propose, Entries: []pb.Entry{{Type: pb.ConfigChangeEntry}}}}, want: time.Second},
		"ForwardedWrite":    {heard: []pb.Message{{Type: pb.Propose, Entries: []pb.Entry{{}}}}, want: 4 * time.Second},
		"LeaseClockJumps":   {skew: time.Hour, want: 4 * time.Second},
		"LeaseClockSlower":  {skew: -time.Second, want: 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				boot, skew := time.Now().Add(-time.Hour), time.Duration(0)
				c := newContacts(func() time.Duration { return time.Since(boot) + skew })
				time.Sleep(3 * time.Second)
				c.received("leader", x.heard)
				time.Sleep(time.Second)
				skew = x.skew
				out := []pb.Message{{Type: pb.RequestVoteResp}, {Type: pb.RequestPreVoteResp}}
				c.sending(out)
				if got := time.Duration(out[0].Hint); got != x.want || out[1].Hint != 0 {
					t.Errorf("got %v in the vote and %d in the pre-vote, want %v and 0", got, out[1].Hint, x.want)
				}
			})
		})
	}
}

// Only the granted votes of the leader's own term count, and a vote without a silence counts as a
// contact at the time of its arrival.
func TestFactory_Votes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		boot := time.Now()
		f := NewFactory(Config{Now: func() time.Duration { return time.Since(boot) }})
		vote := func(from, term uint64, silence time.Duration) pb.Message {
			return pb.Message{Type: pb.RequestVoteResp, ShardID: 1, To: 1, From: from, Term: term, Hint: uint64(silence)}
		}
		time.Sleep(time.Second)
		f.contacts.receivedSnapshot("leader", 1, 9)
		time.Sleep(4 * time.Second)
		rejected := vote(6, 4, time.Second)
		rejected.Reject = true
		f.contacts.received("voter", []pb.Message{
			vote(5, 3, time.Second), vote(2, 4, 2*time.Second), vote(3, 4, 0), vote(4, 4, -1), vote(7, 3, time.Second), rejected,
		})
		got := f.Votes(1, 1, 4)
		slices.SortFunc(got, func(a, b owner.Vote) int { return int(a.Replica) - int(b.Replica) })
		want := []owner.Vote{
			{Replica: 1, Heard: time.Second}, {Replica: 2, Heard: 3 * time.Second},
			{Replica: 3, Heard: 5 * time.Second}, {Replica: 4, Heard: 5 * time.Second},
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		if got := slices.Concat(f.Votes(1, 1, 3), f.Votes(1, 1, 5), f.Votes(1, 2, 4), f.Votes(2, 1, 4)); len(got) != 0 {
			t.Errorf("other terms, replicas and shards: got %v, want no votes", got)
		}
	})
}

// A port counts as closed from a refusal until the node is heard again. The refusals of a process
// that survived one are ignored for a while, but those of its successor are not.
func TestPorts_FalseAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p ports
		dial := func(err error) func() { return func() { p.dialled("n", err) } }
		hear := func(start uint64) func() { return func() { p.heard("n", Boot{Incarnation: start}) } }
		refuse := dial(syscall.ECONNREFUSED)
		for i, step := range []struct {
			do     func()
			closed bool
		}{
			{refuse, false}, {hear(1), false}, {dial(syscall.ETIMEDOUT), false},
			{refuse, true}, {hear(1), false}, {refuse, true},
			{dial(nil), false}, {refuse, false},
			{func() { time.Sleep(falseAlarmPause) }, false}, {refuse, true},
			{dial(nil), false}, {hear(2), false}, {refuse, true},
		} {
			step.do()
			if p.gone("n", time.Now()) != step.closed {
				t.Errorf("step %d: got closed %v, want %v", i, !step.closed, step.closed)
			}
		}
	})
}

// A restart ends the contacts with the earlier process for good, and none with the new process.
func TestPorts_Restart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p ports
		first, second, before := Boot{Incarnation: 1}, Boot{Incarnation: 2}, time.Now()
		p.heard("n", first)
		time.Sleep(time.Millisecond)
		got := [...]bool{p.met("n", first), p.met("n", second), p.met("n", second), p.met("n", first)}
		if want := [...]bool{false, true, false, false}; got != want {
			t.Errorf("got the restarts %v, want %v", got, want)
		}
		p.heard("n", first) // a message that was admitted before the restart
		p.heard("n", second)
		if earlier, current := p.gone("n", before), p.gone("n", time.Now()); !earlier || current {
			t.Errorf("got gone %v for the earlier process and %v for the current one", earlier, current)
		}
	})
}
