package expiry

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// A restarted follower extends sessions as its leader does, unless a failover explains its wait.
func TestOutages_StartedAsFollower(t *testing.T) {
	const start, failover, ms = time.Minute, time.Second, time.Millisecond
	for name, c := range map[string]struct{ ttl, wait, wantExtension time.Duration }{
		"Failover":     {ttl: 2500 * ms, wait: 2000 * ms},
		"SlowFailover": {ttl: 5000 * ms, wait: 2900 * ms},
		"ShortOutage":  {ttl: 5000 * ms, wait: 3100 * ms, wantExtension: 4000 * ms},
		"LongOutage":   {ttl: 5000 * ms, wait: time.Hour, wantExtension: 4000 * ms},
		"LongTTL":      {ttl: time.Minute, wait: 4000 * ms},
	} {
		o, now := NewOutages(start), start+c.wait
		o.StartedAsFollower(now, failover)
		o.SawLeader(now, failover, true)
		end := o.Last().extensionEnd(fsm.Session{TTL: c.ttl, Promised: true})
		if got := max(end-now, 0); got != c.wantExtension {
			t.Errorf("%s: got an extension of %v, want %v", name, got, c.wantExtension)
		}
	}
}
