package work

import (
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/cluster/assign"
)

// A script steps a judge once a second. Each key is its own unit, unless unitOf is set.
type script struct {
	judge
	now    time.Time
	unitOf func(id uint64) uint64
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
		e := evidence{now: s.now, peers: survey{reports: peers}, lasting: map[uint64]int{}}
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
		"FailedElsewhere":   {"FF", []report{good, {Moved: []uint64{1}, Bad: []uint64{2}}}, nil},
		"PeerHasHalted":     {"FFF", []report{good, {Halted: true}}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript()
			s.run(patience, c.keys, c.peers...)
			s.want(t, assign.Restriction{})
			s.run(time.Minute, c.keys, c.peers...)
			s.want(t, assign.Restriction{Closed: c.wantRefused != nil, Refused: assign.UnitsOf(c.wantRefused...)})
		})
	}
}

// A unit with a lasting run moves only if there is no other unit, and then alone.
func TestJudge_SparesLastingRuns(t *testing.T) {
	for letters, wantUnit := range map[string]uint64{"FFFL" + "FF": 1, "FFFL" + "FFLL" + "FFL": 0} {
		s := newScript()
		s.unitOf = func(id uint64) uint64 { return (id - 1) / 4 }
		s.run(time.Minute, letters, witness(nil, nil))
		s.want(t, assign.Restriction{Closed: true, Refused: assign.UnitsOf(wantUnit)})
	}
}

// The fate of the moved keys decides.
func TestJudge_Comparison(t *testing.T) {
	all := []uint64{1, 2, 3}
	for name, c := range map[string]struct {
		peer      report
		wantPhase phase
		wantUnfit bool
	}{
		"MostLast":          {witness(all[:2], all[2:]), trying, true},
		"MostFail":          {witness(all[:1], all[1:]), holding, false},
		"NotStarted":        {report{Pending: all}, comparing, false},
		"FailOnSuspectPeer": {report{Fails: all, Suspect: true}, comparing, false},
		"Deleted":           {report{}, normal, false},
	} {
		s := newScript()
		s.run(10*time.Second, "FFF", witness(nil, nil))
		s.run(time.Hour, "", c.peer)
		if s.phase != c.wantPhase || s.unfit != c.wantUnfit || s.blameless {
			t.Errorf("%s: got %+v, want phase %d and unfit %v", name, s.judge, c.wantPhase, c.wantUnfit)
		}
	}
}

// The pauses between trials double up to eight minutes, and a successful trial ends them.
func TestJudge_Trials(t *testing.T) {
	s, peer := newScript(), witness([]uint64{1, 2, 3}, nil)
	s.run(10*time.Second, "FFF", witness(nil, nil))
	var pauses []int
	for range 6 {
		s.run(2*time.Second, "F", peer)
		s.want(t, assign.Restriction{Closed: true, Unfit: true})
		began := s.entered
		for s.phase == resting {
			s.run(time.Second, "", peer)
		}
		s.want(t, assign.Restriction{Closed: true, Unfit: true, Trial: assign.UnitsOf(1)})
		pauses = append(pauses, int(s.now.Sub(began).Seconds()))
	}
	if want := []int{30, 60, 120, 240, 480, 480}; !slices.Equal(pauses, want) {
		t.Errorf("got pauses of %v s, want %v", pauses, want)
	}
	s.run(5*time.Second, "N", peer)
	s.want(t, assign.Restriction{})
}

// Once the key of a trial fails on a peer too, no further trial stops a working key.
func TestJudge_TrialFailsEverywhere(t *testing.T) {
	s := newScript()
	s.run(10*time.Second, "FFF", witness(nil, nil))
	s.run(time.Minute, "", witness([]uint64{1, 2, 3}, nil))
	s.run(2*time.Second, "F", witness(nil, nil))
	s.run(time.Hour, "", witness(nil, []uint64{1}))
	s.want(t, assign.Restriction{Closed: true, Unfit: true})
}

// A bad key does not count against its node, and is not sent away again when it returns.
func TestJudge_BadKey(t *testing.T) {
	s, peer := newScript(), witness(nil, []uint64{1})
	s.run(10*time.Second, "F", witness(nil, nil))
	s.run(time.Hour, "", peer)
	s.want(t, assign.Restriction{Closed: true})
	peer.NewlyWorking = 1
	s.run(time.Second, "", peer)
	s.run(time.Hour, "F", witness(nil, nil))
	s.want(t, assign.Restriction{})
	s.run(time.Second, "N", witness(nil, nil))
	if !s.blameless || !s.idle() {
		t.Errorf("got %+v after the key's repair, want a blameless and idle judge", s.judge)
	}
}
