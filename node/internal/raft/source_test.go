package raft

import (
	"testing"
	"testing/synctest"
	"time"
)

// After a comparison for a replica that needs entry 100, no voter waits long, the state goes to one
// replica at a time, and the log is used if the state does not get through.
func TestSourceChoice(t *testing.T) {
	const subject, snapshot = 100, 500
	type step func(*sourceChoice)
	var (
		stateWins = func(c *sourceChoice) { c.decide(subject, fromState) }
		logWins   = func(c *sourceChoice) { c.decide(subject, fromLog) }
		read      = func(c *sourceChoice) { c.choose(subject) }
		advances  = func(c *sourceChoice) { c.choose(subject + 1) }
		winsAgain = func(c *sourceChoice) { c.decide(subject+1, fromState) }
		streams   = func(c *sourceChoice) { c.beginStream(snapshot) }
		arrives   = func(c *sourceChoice) { c.beginStream(snapshot)(true) }
		fails     = func(c *sourceChoice) { c.beginStream(snapshot)(false) }
		pause     = func(*sourceChoice) { time.Sleep(2 * time.Second) }
	)
	for name, tt := range map[string]struct {
		steps []step
		next  uint64
		want  catchUpSource
	}{
		"Comparing":                {nil, subject, notYet},
		"ComparisonHangs":          {[]step{pause, pause}, subject, fromLog},
		"LogIsSmaller":             {[]step{logWins}, subject, fromLog},
		"LogStaysInUse":            {[]step{logWins, pause, read, pause}, subject, fromLog},
		"DecisionExpires":          {[]step{logWins, pause, pause}, subject, undecided},
		"AnotherIsFurtherBehind":   {[]step{logWins}, subject - 1, undecided},
		"StateIsSmaller":           {[]step{stateWins}, subject, fromState},
		"AnotherIsLessFarBehind":   {[]step{stateWins}, subject + 1, undecided},
		"SecondComparison":         {[]step{stateWins, advances, winsAgain}, subject + 1, fromState},
		"NoThirdComparison":        {[]step{stateWins, advances, winsAgain}, subject + 2, notYet},
		"OneOfferAtATime":          {[]step{stateWins, read}, subject, notYet},
		"OfferIsRepeated":          {[]step{stateWins, read, pause}, subject, fromState},
		"OffersAreIgnored":         {[]step{stateWins, pause, pause}, subject, fromLog},
		"VoterBesideAStream":       {[]step{stateWins, streams}, subject, fromLog},
		"NewReplicaBesideAStream":  {[]step{stateWins, streams, pause, pause}, firstIndex, notYet},
		"NewReplicaAfterAStream":   {[]step{stateWins, arrives}, firstIndex, undecided},
		"WrittenDuringTheStream":   {[]step{stateWins, arrives}, snapshot + 1, fromLog},
		"StreamFails":              {[]step{stateWins, fails, fails}, firstIndex, undecided},
		"StreamKeepsFailing":       {[]step{stateWins, fails, fails, fails}, firstIndex, fromLog},
		"ArrivalResetsFailures":    {[]step{fails, fails, arrives, fails}, firstIndex, undecided},
		"StreamOvertakesADecision": {[]step{streams, stateWins}, subject, fromLog},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &sourceChoice{election: func() time.Duration { return time.Second }}
			read(c)
			for _, do := range tt.steps {
				do(c)
			}
			if got := c.choose(tt.next); got != tt.want {
				t.Errorf("%s: got source %d for entry %d, want %d", name, got, tt.next, tt.want)
			}
		})
	}
}

// A decision for the log spares the measuring of backlogs for one election timeout, and only for the
// replicas that it covers.
func TestSourceChoice_JustChoseLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &sourceChoice{election: func() time.Duration { return time.Second }}
		check := func(when string, next uint64, want bool) {
			if got := c.justChoseLog(next); got != want {
				t.Errorf("%s: got %v for entry %d, want %v", when, got, next, want)
			}
		}
		c.choose(100)
		check("during the comparison", 100, false)
		c.decide(100, fromLog)
		time.Sleep(time.Second / 2)
		check("after the decision", 100, true)
		check("after the decision", 99, false)
		time.Sleep(time.Second / 2)
		check("an election timeout later", 100, false)
	})
}
