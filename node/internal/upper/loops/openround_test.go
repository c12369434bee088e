package loops

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/upper/loops/looppb"
)

// due returns the due time of a nightly round.
func due(night int64) int64 { return night * int64(24*time.Hour) }

func count(night, done, owing, newlyFailing int64) *looppb.Count {
	return &looppb.Count{Round: due(night), Done: done, Owing: owing, NewlyFailing: newlyFailing}
}

// partWith returns the position of a part that has got to the end of the last of the rounds.
func partWith(failing int64, counts ...*looppb.Count) record {
	last := counts[len(counts)-1]
	ledger := &looppb.Ledger{Failing: failing, ListedFailing: last.Owing, NewlyFailing: last.NewlyFailing, Earlier: counts[:len(counts)-1]}
	return record{Position: &looppb.Position{
		Round: last.Round, Listed: last.Round, Finished: last.Round,
		Checkpoint: &looppb.Checkpoint{Round: last.Round, Done: last.Done, Ledger: ledger},
	}}
}

// The second night finishes, settles or is held according to the keys that it awaits.
func TestParts_Judge(t *testing.T) {
	only := func(done, failing int64) []record {
		return []record{partWith(failing, count(2, done, failing, failing))}
	}
	listing := partWith(0, count(2, 50, 0, 0))
	listing.Listed = due(1)
	makingUp := partWith(0, count(2, 50, 1, 0), count(3, 50, 1, 0))
	makingUp.Checkpoint.Ledger.Unfinished = due(2)
	afterHold := func(c *looppb.Control) { Request(c, Time(due(3)), Time(due(4))) }
	withoutFinished := func(c *looppb.Control) { c.LacksFinished = true }
	monthlyWithoutFinished := func(c *looppb.Control) {
		c.LacksFinished = true
		c.Following = due(32)
	}
	skipped := func(c *looppb.Control) { c.Finished = 0 }

	for title, test := range map[string]struct {
		parts, former []record
		missing       int
		change        func(*looppb.Control)
		nightsLater   int64

		want                  RoundState
		wantDone, wantAwaited int
		wantUntil             int64 // night
	}{
		"AllDone":        {parts: only(100, 0), want: RoundReady, wantDone: 100},
		"NoKeys":         {parts: only(0, 0), want: RoundReady},
		"NoPositions":    {want: RoundRunning},
		"PartIsMissing":  {parts: only(100, 0), missing: 1, want: RoundRunning, wantDone: 100},
		"PartIsListing":  {parts: append(only(0, 50), listing), want: RoundRunning, wantDone: 50, wantAwaited: 50},
		"KeyIsMakingUp":  {parts: []record{makingUp}, change: afterHold, want: RoundRunning, wantDone: 50},
		"ATenth":         {parts: only(90, 10), want: RoundSettling, wantDone: 90, wantAwaited: 10, wantUntil: 3},
		"ATenthAtNext":   {parts: only(90, 10), nightsLater: 1, want: RoundReady, wantDone: 90, wantAwaited: 10},
		"OverATenth":     {parts: only(89, 10), nightsLater: 99, want: RoundHeld, wantDone: 89, wantAwaited: 10},
		"PartsTogether":  {parts: append(only(0, 10), only(90, 0)...), want: RoundSettling, wantDone: 90, wantAwaited: 10, wantUntil: 3},
		"OneOfTwo":       {parts: only(1, 1), want: RoundSettling, wantDone: 1, wantAwaited: 1, wantUntil: 3},
		"TheOnlyKey":     {parts: only(0, 1), want: RoundHeld, wantAwaited: 1},
		"TwoOfFifteen":   {parts: only(13, 2), want: RoundHeld, wantDone: 13, wantAwaited: 2},
		"FailedBefore":   {parts: []record{partWith(70, count(2, 30, 70, 0))}, want: RoundReady, wantDone: 30},
		"FailsLater":     {parts: []record{partWith(50, count(2, 50, 0, 0), count(3, 0, 50, 50))}, change: afterHold, want: RoundReady, wantDone: 50},
		"BehindLater":    {parts: []record{partWith(50, count(2, 5, 50, 50), count(3, 7, 50, 0))}, change: afterHold, want: RoundHeld, wantDone: 5, wantAwaited: 50},
		"FormerPool":     {parts: only(10, 0), former: only(99, 5), want: RoundHeld, wantDone: 10, wantAwaited: 5},
		"CountsDropped":  {parts: []record{partWith(50, count(3, 7, 50, 0))}, change: afterHold, want: RoundHeld, wantAwaited: 50},
		"OutdatedCounts": {parts: []record{partWith(50, count(1, 0, 50, 50), count(2, 5, 50, 0))}, want: RoundReady, wantDone: 5},
		"AfterSkip":      {parts: []record{partWith(50, count(1, 0, 50, 50), count(2, 5, 50, 0))}, change: skipped, want: RoundHeld, wantDone: 5, wantAwaited: 50},
		"AfterSkipOfOtherKeys": {
			parts: []record{partWith(50, count(1, 0, 50, 50), count(2, 5, 0, 0))}, change: skipped, want: RoundReady, wantDone: 5,
		},
		"RecoveryAfterHold": {
			parts: []record{partWith(5, count(2, 95, 5, 5), count(3, 95, 5, 0))}, change: afterHold, nightsLater: 1,
			want: RoundSettling, wantDone: 95, wantAwaited: 5, wantUntil: 4,
		},
		"Accepted":            {parts: only(0, 100), change: func(c *looppb.Control) { c.Accepted = due(2) }, want: RoundReady, wantAwaited: 100},
		"EarlierAccepted":     {parts: only(0, 100), change: func(c *looppb.Control) { c.Accepted = due(2) - 1 }, want: RoundHeld, wantAwaited: 100},
		"NoFinished":          {parts: only(0, 100), change: withoutFinished, want: RoundHeld, wantAwaited: 100, wantUntil: 3},
		"NoFinishedAtNext":    {parts: only(0, 100), change: withoutFinished, nightsLater: 1, want: RoundReady, wantAwaited: 100},
		"NoFinishedAfterADay": {parts: only(0, 100), change: monthlyWithoutFinished, nightsLater: 1, want: RoundReady, wantAwaited: 100},
	} {
		c := &looppb.Control{Finished: due(1), Open: []int64{due(2)}, Requested: due(2), Following: due(3)}
		if test.change != nil {
			test.change(c)
		}
		parts := Parts{size: len(test.parts) + test.missing, records: test.parts, former: test.former, missing: test.missing}
		got := parts.Judge(c, Time(due(2)), Time(due(2+test.nightsLater)))
		want := OpenRound{
			Due: Time(due(2)), State: test.want, Count: Count{Done: test.wantDone, Awaited: test.wantAwaited},
			Until: Time(due(test.wantUntil)), Later: len(c.Open) - 1,
		}
		if got != want {
			t.Errorf("%s: got %+v, want %+v", title, got, want)
		}
	}
}

// A settling round finishes ten minutes after the number of its keys last changed, and a held round never does.
func TestCalm_MayFinish(t *testing.T) {
	type reading struct{ minute, awaited int }
	for title, test := range map[string]struct {
		state    RoundState
		readings []reading
		want     bool
	}{
		"Ready":   {RoundReady, []reading{{0, 10}}, true},
		"Running": {RoundRunning, []reading{{0, 10}, {99, 10}}, false},
		"Held":    {RoundHeld, []reading{{0, 10}, {99, 10}}, false},
		"Early":   {RoundSettling, []reading{{0, 10}, {9, 10}}, false},
		"Calm":    {RoundSettling, []reading{{0, 10}, {10, 10}}, true},
		"Changed": {RoundSettling, []reading{{0, 10}, {9, 9}, {18, 9}}, false},
	} {
		var calm Calm
		var got bool
		for _, r := range test.readings {
			got = calm.MayFinish(OpenRound{State: test.state, Count: Count{Awaited: r.awaited}}, Time(due(1)).Add(time.Duration(r.minute)*time.Minute))
		}
		if got != test.want {
			t.Errorf("%s: got %v, want %v", title, got, test.want)
		}
	}
}

// requested returns a record in which the nights are open.
func requested(nights ...int64) *looppb.Control {
	c := &looppb.Control{}
	for _, night := range nights {
		Request(c, Time(due(night)), Time(due(night+1)))
	}
	return c
}

// A finished round leaves Control.Open, unless a position of release 0.11.0 may refer to it. It has its own beginning.
func TestFinishRound(t *testing.T) {
	ranges := Parts{records: []record{{Position: &looppb.Position{Pending: []*looppb.Pending{{}}}}}}
	for title, test := range map[string]struct {
		parts    Parts
		wantOpen []int64
	}{
		"Entries": {Parts{}, []int64{due(2)}},
		"Ranges":  {ranges, []int64{due(1), due(2)}},
	} {
		c := requested(1, 2)
		c.Requests[0].Began = 7
		for range 2 {
			FinishRound(c, &looppb.Round{Round: due(1)}, test.parts)
			Request(c, Time(due(1)), Time(due(2)))
		}
		if !cmp.Equal(c.Open, test.wantOpen) || c.Finished != due(1) || len(c.History) != 1 || c.History[0].Began != 7 {
			t.Errorf("%s: got %v, want one finished round that began at 7, and the open rounds %v", title, c, test.wantOpen)
		}
	}
}

// Finish refuses a time that ends no wait, unless the call is a repetition.
func TestAccept(t *testing.T) {
	for title, test := range map[string]struct {
		control           *looppb.Control
		accepted, through int64
		wantErr           error
		wantAccepted      int64
	}{
		"OldestRound":   {requested(2, 3), 0, due(2), nil, due(2)},
		"NoOpenRound":   {requested(), 0, due(1), nil, due(1)},
		"TooEarly":      {requested(2, 3), due(1), due(2) - 1, node.ErrInvalid, due(1)},
		"Repeated":      {requested(2, 3), due(1), due(1), nil, due(1)},
		"NeverGoesBack": {requested(2, 3), due(3), due(2), nil, due(3)},
	} {
		test.control.Accepted = test.accepted
		if err := accept(test.control, test.through); !errors.Is(err, test.wantErr) || test.control.Accepted != test.wantAccepted {
			t.Errorf("%s: got %d, %v, want %d, %v", title, test.control.Accepted, err, test.wantAccepted, test.wantErr)
		}
	}
}

// Skipped rounds are on record as one range, whether or not they have begun.
func TestView_Skip(t *testing.T) {
	awaitsFinished := requested(1)
	FinishRound(awaitsFinished, &looppb.Round{Round: due(1)}, Parts{})
	skipOf := func(first, last int64) *looppb.Round {
		return &looppb.Round{Round: due(first), Skipped: true, Through: due(last)}
	}
	for title, test := range map[string]struct {
		control  *looppb.Control
		through  []int64 // nights
		want     []*looppb.Round
		wantOpen []int64
	}{
		"Missed":         {requested(), []int64{5}, []*looppb.Round{skipOf(1, 5)}, nil},
		"MissedTwice":    {requested(), []int64{2, 5, 3}, []*looppb.Round{skipOf(1, 5)}, nil},
		"Held":           {requested(1, 2, 3), []int64{2}, []*looppb.Round{skipOf(1, 2)}, []int64{due(3)}},
		"HeldTwice":      {requested(1, 2, 3), []int64{1, 5}, []*looppb.Round{skipOf(1, 1), skipOf(2, 5)}, []int64{}},
		"OnlyFinished":   {awaitsFinished, []int64{1, 3}, []*looppb.Round{{Round: due(1), Unreported: true}, skipOf(2, 3)}, []int64{}},
		"BeforeAnyRound": {requested(1), []int64{0}, nil, []int64{due(1)}},
	} {
		v := &view{schedule: &cron.Status{Next: Time(due(1))}}
		for _, night := range test.through {
			v.skip(test.control, due(night))
		}
		got := &looppb.Control{History: test.control.History, Open: test.control.Open}
		want := &looppb.Control{History: test.want, Open: test.wantOpen}
		if diff := cmp.Diff(want, got, protocmp.Transform(), protocmp.IgnoreFields(&looppb.Round{}, "began", "ended")); diff != "" {
			t.Errorf("%s: %s", title, diff)
		}
	}
}

// Redo takes the due times inside a skipped range, and no other time.
func TestView_WasSkipped(t *testing.T) {
	v := &view{
		schedule: &cron.Status{Schedule: "0 0 * * * in UTC"},
		control:  &looppb.Control{History: []*looppb.Round{{Round: due(1), Skipped: true, Through: due(3)}}},
	}
	for round, want := range map[int64]bool{due(2): true, due(3): true, due(4): false, due(2) + int64(time.Hour): false} {
		if got := v.wasSkipped(Time(round)); got != want {
			t.Errorf("%v: got %v, want %v", Time(round), got, want)
		}
	}
}
