package shard

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// A suppression of claims is never shortened, and the suppression of a leaving node is never
// lifted.
func TestSuppression_Active(t *testing.T) {
	const now = 10
	for _, c := range []struct {
		until                 []time.Duration
		lift, active, leaving bool
	}{
		{},
		{until: []time.Duration{now}},
		{until: []time.Duration{now + 1}, active: true},
		{until: []time.Duration{now + 1, now - 1}, active: true},
		{until: []time.Duration{now + 1}, lift: true},
		{until: []time.Duration{forever, now}, lift: true, active: true, leaving: true},
	} {
		var s suppression
		for _, until := range c.until {
			s.suppressUntil(until)
		}
		if c.lift {
			s.lift()
		}
		if s.active(now) != c.active || s.leaving() != c.leaving {
			t.Errorf("%+v: got active %v, leaving %v", c, s.active(now), s.leaving())
		}
	}
}

// The wait that a claim reports starts over with each new token. A longer wait would end sessions
// early.
func TestClaimAge_FirstSeen(t *testing.T) {
	var age claimAge
	for _, c := range []struct {
		token     fsm.Token
		now, want time.Duration
	}{{5, 10, 10}, {5, 20, 10}, {6, 30, 30}, {6, 40, 30}} {
		if got := age.firstSeen(c.token, c.now); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
