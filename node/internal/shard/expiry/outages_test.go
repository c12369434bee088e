package expiry

import (
	"testing"
	"time"
)

// An outage begins with the replica at the earliest, and a brief owner does not erase it.
func TestOutages_SawOwner(t *testing.T) {
	for name, c := range map[string]struct {
		owned []time.Duration
		want  Outage
	}{
		"PromptStart":   {owned: []time.Duration{101}},
		"LateStart":     {[]time.Duration{115, 116}, Outage{end: 115, length: 15}},
		"BriefOwner":    {[]time.Duration{115, 116, 118}, Outage{end: 118, length: 15}},
		"LaterFailover": {[]time.Duration{115, 116, 117, 118, 120}, Outage{end: 120, length: 2}},
	} {
		o := NewOutages(100)
		for _, now := range c.owned {
			o.SawOwner(now, 1)
		}
		if got := o.Last(); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
