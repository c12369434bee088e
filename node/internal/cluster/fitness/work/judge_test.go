package work

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/cluster/assign"
)

// A script steps a judge once a second. Each key is its own unit, unless unitOf is set.
type script struct {
	judge
	sampled bool
	now     time.Time
	unitOf  func(id uint64) uint64
}

func newScript() *script {
	return &script{now: time.Unix(1e9, 0), unitOf: func(id uint64) uint64 { return id }}
}

// run passes time. The letters describe the local keys from 1 on: Failing again and again, Recovering from
// an earlier failure, Lasting since long ago, Newly lasting, Done, and Unstarted.
func (s *script) run(d time.Duration, letters string, peers ...report) {
	states := map[rune]state{'F': failing, 'R': failing, 'L': lasting, 'N': lasting, 'D': finished, 'U': unstarted}
	for began := s.now; s.now.Sub(began) < d; {
		s.now = s.now.Add(time.Second)
		e := evidence{now: s.now, peers: survey{reports: peers, from: []string{"a", "b"}, sampled: s.sampled}, lasting: map[uint64]int{}}
		for i, letter := range letters {
			id := uint64(i + 1)
			k := key{id: id, unit: s.unitOf(id), state: states[letter]}
			switch letter {
			case 'F':
				k.streak = &streak{since: began, lastBegan: s.now, lastEnded: s.now}
			case 'R':
				k.streak = &streak{lastBegan: began, lastEnded: began}
			case 'N':
				k.began = s.now
			case 'L':
				e.lasting[k.unit]++
			}
			e.keys = append(e.keys, k)
		}
		s.step(e)
	}
}

func (s *script) want(t *testing.T, want assign.Restriction) {
	t.Helper()
	if got := s.restriction(); got != want {
		t.Fatalf("got the restriction %+v, want %+v", got, want)
	}
}

// witness returns the report of a healthy peer on which the given moved keys work and fail.
func witness(works, fails []uint64) report {
	return report{Started: 9, Lasting: 9, Offers: []uint64{1}, Works: works, Fails: fails}
}

// Only failing keys move, and only if most keys keep failing beside a peer on which the set works.
func TestJudge_Suspicion(t *testing.T) {
	good := witness(nil, nil)
	for name, c := range map[string]struct {
		keys        string
		peers       []report
		wantRefused []uint64
	}{
		"MostFail":          {"FFFL", []report{good}, []uint64{1, 2, 3}},
		"OthersUnstarted":   {"FUUU", []report{good}, []uint64{1}},
		"PeerHasFinished":   {"FF", []report{{Finished: 2}}, []uint64{1, 2}},
		"AnotherBrokenPeer": {"FF", []report{{Failing: 9}, good}, []uint64{1, 2}},
		"HalfFail":          {"FFLD", []report{good}, nil},
		"NoReports":         {"FFF", nil, nil},
		"SharedOutage":      {"FFF", []report{{Failing: 3, Lasting: 1, Finished: 5}}, nil},
		"EndOfOutage":       {"FRR", []report{good}, nil},
		"FailedElsewhere":   {"FF", []report{good, {Moved: []uint64{1, 2}}}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript()
			s.run(patience, c.keys, c.peers...)
			s.want(t, assign.Restriction{})
			s.run(verdictTime, c.keys, c.peers...)
			s.want(t, assign.Restriction{Closed: c.wantRefused != nil, Refused: assign.UnitsOf(c.wantRefused...)})
		})
	}
}

// A unit with a lasting run moves only if there is no other unit, and then alone.
func TestJudge_SparesLastingRuns(t *testing.T) {
	for letters, wantUnit := range map[string]uint64{"FFFL" + "FF": 1, "FFFL" + "FFLL" + "FFL": 0} {
		s := newScript()
		s.unitOf = func(id uint64) uint64 { return (id - 1) / 4 }
		s.run(verdictTime, letters, witness(nil, nil))
		s.want(t, assign.Restriction{Closed: true, Refused: assign.UnitsOf(wantUnit)})
	}
}

// runWhile passes time until the judge leaves a phase, and returns the seconds that it has spent there.
func (s *script) runWhile(p phase, letters string, peers ...report) int {
	began := s.now
	for s.phase == p && s.now.Sub(began) < time.Hour {
		s.run(time.Second, letters, peers...)
	}
	return int(s.now.Sub(began).Seconds())
}

// unfitScript returns a judge that has given four keys to the first peer, and that peer's report.
func unfitScript(others ...report) (*script, report) {
	s, peer := newScript(), witness([]uint64{1, 2, 3, 4}, nil)
	s.run(10*time.Second, "FFFF", append([]report{witness(nil, nil)}, others...)...)
	s.run(time.Second, "", append([]report{peer}, others...)...)
	return s, peer
}

func takesBack(units ...uint64) assign.Restriction {
	return assign.Restriction{Closed: true, Trial: assign.UnitsOf(units...)}
}

// The fate of the moved keys decides, within 40 s.
func TestJudge_Comparison(t *testing.T) {
	all := []uint64{1, 2, 3}
	for name, c := range map[string]struct {
		peer        report
		want        assign.Restriction
		wantSeconds int
	}{
		"MostLast":          {witness(all[:2], all[2:]), assign.Restriction{Closed: true, Unfit: true}, 1},
		"MostFail":          {witness(all[:1], all[1:]), takesBack(all...), 1},
		"PeerCollapses":     {report{Fails: all, Suspect: true, Failing: 9, Persistent: 9}, takesBack(all...), 1},
		"NotStarted":        {report{Pending: all}, takesBack(all...), 40},
		"FailOnSuspectPeer": {report{Fails: all, Suspect: true}, takesBack(all...), 40},
		"Deleted":           {report{}, takesBack(all...), 40},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript()
			s.runWhile(normal, "FFF", witness(nil, nil))
			if got := s.runWhile(comparing, "", c.peer); got != c.wantSeconds || s.blameless {
				t.Errorf("got a decision after %d s and blameless %v, want %d s and false", got, s.blameless, c.wantSeconds)
			}
			s.want(t, c.want)
		})
	}
}

// An unfit node takes its four keys back if more than two further keys fail on peers that were healthy.
// Other growth brings a trial after 30 s.
func TestJudge_Growth(t *testing.T) {
	for name, c := range map[string]struct {
		before, after report
		wantPhase     phase
	}{
		"MoreThanHalf":   {report{}, report{Failing: 3, Persistent: 3}, undoing},
		"Release070":     {report{}, report{Failing: 3, LongFailing: 3}, undoing},
		"AnotherSet":     {report{}, report{OthersFailing: 3, OthersPersistent: 3}, undoing},
		"Half":           {report{}, report{Failing: 2, Persistent: 2}, trying},
		"NeverWorked":    {report{}, report{Failing: 9, Persistent: 9, NeverWorked: true}, trying},
		"AlreadySuspect": {report{Failing: 4, Suspect: true}, report{Failing: 9, Persistent: 9, Suspect: true}, trying},
		"Brief":          {report{}, report{Failing: 9}, resting},
		"FailedBefore":   {report{Failing: 9}, report{Failing: 9, Persistent: 9}, resting},
		"TrialOfPeer":    {report{}, report{Failing: 9, Persistent: 9, Unfit: true}, resting},
	} {
		s, peer := unfitScript(c.before)
		s.trials.rest = maxRest
		s.run(minRest, "", peer, c.after)
		if s.phase != c.wantPhase {
			t.Errorf("%s: got the phase %d, want %d", name, s.phase, c.wantPhase)
		}
	}
}

// In a large pool, the growth in a sample is compared with that sample's part of the keys.
func TestJudge_GrowthInSample(t *testing.T) {
	s := newScript()
	s.runWhile(normal, strings.Repeat("F", 60), witness(nil, nil))
	located := s.move.followed[:16]
	s.run(time.Second, "", witness(located, nil))
	s.sampled = true
	for _, failing := range []int{8, 9} {
		s.run(time.Second, "", report{Pending: located, Failing: failing, Persistent: failing})
		if undone := s.phase == undoing; undone != (failing == 9) {
			t.Errorf("%d of 16 keys fail: got the phase %d", failing, s.phase)
		}
	}
}

// The waits after undone moves double up to 32 minutes.
func TestJudge_WaitsAfterUndo(t *testing.T) {
	s, peer := newScript(), witness(nil, []uint64{1, 2, 3})
	s.runWhile(normal, "FFF", peer)
	var waits []int
	for range 7 {
		s.runWhile(comparing, "", peer)
		waits = append(waits, (s.runWhile(undoing, "FFF", peer)+s.runWhile(normal, "FFF", peer))/60)
	}
	if want := []int{1, 2, 4, 8, 16, 32, 32}; !slices.Equal(waits, want) {
		t.Errorf("got waits of %v minutes, want %v", waits, want)
	}
}

// The pauses between trials double up to eight minutes, and a successful trial ends them.
func TestJudge_Trials(t *testing.T) {
	s, peer := unfitScript()
	var pauses []int
	for range 6 {
		s.want(t, assign.Restriction{Closed: true, Unfit: true})
		pauses = append(pauses, s.runWhile(resting, "", peer))
		s.run(peerPatience-time.Second, "F", peer)
		s.want(t, assign.Restriction{Closed: true, Unfit: true, Trial: assign.UnitsOf(1)})
		s.run(peerPatience+time.Second, "F", peer)
	}
	if want := []int{30, 60, 120, 240, 480, 480}; !slices.Equal(pauses, want) {
		t.Errorf("got pauses of %v s, want %v", pauses, want)
	}
	s.runWhile(resting, "", peer)
	s.run(5*time.Second, "N", peer)
	s.want(t, assign.Restriction{})
}

// A trial takes the cheapest unit, but after an undo a unit that the node gave.
func TestJudge_ChoiceOfTrial(t *testing.T) {
	s, peer := unfitScript()
	peer.Offers = []uint64{9, 2}
	s.runWhile(resting, "", peer)
	s.want(t, assign.Restriction{Closed: true, Unfit: true, Trial: assign.UnitsOf(9)})
	s.run(minWait+10*time.Second, "F", witness(nil, []uint64{1}))
	s.runWhile(resting, "", peer)
	s.want(t, assign.Restriction{Closed: true, Unfit: true, Trial: assign.UnitsOf(2)})
}

// If a key has needed further time on the peer, the next trial gets the sum.
func TestJudge_TrialOutlastsCooldown(t *testing.T) {
	s, peer := unfitScript()
	peer.StartDelay = 4 * time.Second
	s.runWhile(resting, "", peer)
	s.run(peerPatience+time.Second, "F", peer)
	s.runWhile(resting, "", peer)
	s.run(8*time.Second, "F", peer)
	s.want(t, assign.Restriction{Closed: true, Unfit: true, Trial: assign.UnitsOf(1)})
}

// If the key of a trial fails on a peer too, only that key comes back, until the wait is over.
func TestJudge_TrialFailsEverywhere(t *testing.T) {
	s, peer := unfitScript()
	s.runWhile(resting, "", peer)
	s.run(minWait, "F", witness(nil, []uint64{1}))
	s.want(t, assign.Restriction{Closed: true, Unfit: true, Trial: assign.UnitsOf(1)})
	s.run(10*time.Second, "F", peer)
	s.want(t, assign.Restriction{Closed: true, Unfit: true})
}

// A node does not stay unfit for want of a trial.
func TestJudge_NoTrial(t *testing.T) {
	for name, peer := range map[string]report{
		"NoKeys": {}, "PeerNeverWorked": {Started: 9, Failing: 9, NeverWorked: true}, "UnitNeverArrives": witness(nil, nil),
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := unfitScript()
			s.run(3*time.Minute, "", peer)
			s.want(t, assign.Restriction{})
		})
	}
}

// A bad key does not count against its node, unless many keys have failed there before.
func TestJudge_BadKey(t *testing.T) {
	for _, blamed := range []bool{false, true} {
		s := newScript()
		if blamed {
			s.run(minWait, "FFF", witness(nil, []uint64{1, 2, 3}))
		}
		s.run(minWait, "F", witness(nil, []uint64{1}))
		s.want(t, assign.Restriction{})
		s.run(time.Second, "N", witness(nil, nil))
		if s.blameless == blamed || !s.idle() {
			t.Errorf("got %+v after the key's repair, want an idle judge with blameless %v", s.judge, !blamed)
		}
	}
}
