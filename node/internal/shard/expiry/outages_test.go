package expiry

import (
	"testing"
	"time"
)

// An outage lasts from the replica's start until a claim, and a brief owner does not erase it.
func TestOutages_SawLeader(t *testing.T) {
	for name, c := range map[string]struct {
		led       []time.Duration
		claimedAt time.Duration
		want      Outage
	}{
		"PromptStart":   {led: []time.Duration{101}},
		"LateStart":     {led: []time.Duration{115, 116}, want: Outage{end: 115, length: 15}},
		"LateClaim":     {led: []time.Duration{115, 116, 117, 118}, claimedAt: 117, want: Outage{end: 117, length: 15}},
		"BriefOwner":    {led: []time.Duration{115, 116, 118}, want: Outage{end: 118, length: 15}},
		"LaterFailover": {led: []time.Duration{115, 116, 117, 118, 120}, want: Outage{end: 120, length: 2}},
	} {
		o := NewOutages(100)
		for _, now := range c.led {
			o.SawLeader(now, 1, now >= c.claimedAt)
		}
		if got := o.Last(); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
