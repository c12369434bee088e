package fitness

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/membership"
)

const ms, sec = time.Millisecond, time.Second

// A pattern returns the delay of node i that ends in the given second.
type pattern func(i, second int) time.Duration

// every delays the given nodes by d once in each period, each at another phase.
func every(period int, d time.Duration, nodes ...int) pattern {
	return func(i, second int) time.Duration {
		if slices.Contains(nodes, i) && second%period == (1+7*i)%period {
			return d
		}
		return ms
	}
}

// simulate runs the judges of a cluster, and returns each change of a verdict as "second:node:reason".
// The nodes from 3 on have no replicas.
func simulate(nodes, seconds int, kind Reason, delay pattern) (changes []string) {
	judges, start := make([]judge, nodes), time.Unix(0, 0)
	for i := range judges {
		judges[i] = judge{limits: limitsFor(sec), links: map[string]*probedLink{}}
		for k := range nodes {
			if k != i {
				judges[i].links[fmt.Sprint(k)] = &probedLink{sameRole: i < 3 == (k < 3)}
			}
		}
	}
	for second := 1; second <= seconds; second++ {
		now := start.Add(time.Duration(second) * sec)
		for i := range judges {
			j := &judges[i]
			if d := map[Reason]*delays{Pauses: &j.pauses, SlowDisk: &j.disk, Leases: &j.leases}[kind]; d != nil && delay(i, second) > 0 {
				d.add(now, delay(i, second))
			}
			for k := range judges {
				if l := j.links[fmt.Sprint(k)]; l != nil {
					v := judges[k].report(now, min(now.Sub(start), window))
					l.answered, l.vitals, l.unfit = now, &v, judges[k].verdict
					if kind == Network {
						l.roundTrips.add(now, max(delay(i, second), delay(k, second)))
					}
				}
			}
			if was := j.verdict; j.decide(now) != was {
				changes = append(changes, fmt.Sprintf("%d:%d:%d", second, i, j.verdict))
			}
		}
	}
	return changes
}

// during limits a pattern to the 20 s after each of the given seconds.
func during(p pattern, starts ...int) pattern {
	return func(i, second int) time.Duration {
		if slices.ContainsFunc(starts, func(s int) bool { return second > s && second <= s+20 }) {
			return p(i, second)
		}
		return ms
	}
}

// A node is unfit while it has a lasting fault that its peers do not share.
func TestJudge(t *testing.T) {
	for name, c := range map[string]struct {
		nodes int
		kind  Reason
		delay pattern
		want  string
	}{
		"Pauses":              {3, Pauses, every(8, 3*sec, 0), "[17:0:2]"},
		"RarePauses":          {3, Pauses, every(90, 3*sec, 0), "[91:0:2 151:0:0 181:0:2]"},
		"OneLongPause":        {3, Pauses, every(1000, time.Hour, 0), "[]"},
		"AllPauseInTurn":      {3, Pauses, every(30, 2*sec, 0, 1, 2), "[]"},
		"AllWorkersPause":     {5, Pauses, every(8, 2*sec, 3, 4), "[]"},
		"OnlyWorkerPauses":    {4, Pauses, every(1, 300*ms, 3), "[12:3:2]"},
		"SlowLinks":           {3, Network, every(1, 800*ms, 1), "[12:1:3]"},
		"SlightlySlowLinks":   {3, Network, every(1, 150*ms, 1), "[]"},
		"OneLinkOnly":         {2, Network, every(1, 800*ms, 1), "[]"},
		"SlowDisk":            {3, SlowDisk, every(1, 300*ms, 2), "[12:2:4]"},
		"NearlyEqualDisks":    {3, SlowDisk, func(i, _ int) time.Duration { return time.Duration(140+50*i) * ms }, "[]"},
		"OtherDisksAreIdle":   {3, SlowDisk, func(i, _ int) time.Duration { return time.Duration(i/2) * sec }, "[]"},
		"StallsBesideLatency": {3, SlowDisk, func(i, s int) time.Duration { return max(30*ms, every(50, 4*sec, 0)(i, s)) }, "[51:0:4]"},
		"Leases":              {3, Leases, every(20, 2*sec, 0), "[21:0:5]"},
		"Relapse":             {3, Pauses, during(every(1, 300*ms, 0), 0, 200), "[12:0:2 80:0:0 212:0:2 340:0:0]"},
	} {
		if got := fmt.Sprint(simulate(c.nodes, 360, c.kind, c.delay)); got != c.want {
			t.Errorf("%s: got changes %s, want %s", name, got, c.want)
		}
	}
}

// A node prefers live peers of its own role, and believes its probes over its gossip.
func TestChoosePeers(t *testing.T) {
	member := func(id, cluster string, state membership.State, noReplicas bool) membership.Member {
		return membership.Member{Record: membership.Record{ID: id, Cluster: cluster, NoReplicas: noReplicas}, State: state}
	}
	var got []string
	for _, p := range choosePeers([]membership.Member{
		member("before", "c", membership.Alive, false),
		member("self", "c", membership.Alive, false),
		member("dead", "c", membership.Failed, false),
		member("left", "c", membership.Left, false),
		member("foreign", "x", membership.Alive, false),
		member("worker", "c", membership.Alive, true),
		member("answers", "c", membership.Failed, false),
		member("suspect", "c", membership.Suspect, false),
	}, "self", func(id string) bool { return id == "answers" }) {
		got = append(got, p.ID)
	}
	if want := []string{"answers", "suspect", "before", "worker"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// In a large cluster, the workers of a sick machine do not hide each other's fault. A widespread fault
// is still compared.
func TestChoosePeers_SkipsFewUnfit(t *testing.T) {
	for _, c := range []struct {
		members, unfit int
		want           string
	}{{60, 9, "10"}, {60, 20, "1"}, {12, 1, "1"}} {
		members := make([]membership.Member, c.members)
		for i := range members {
			members[i].ID, members[i].State, members[i].NoReplicas = fmt.Sprint(i), membership.Alive, true
			if i > 0 && i <= c.unfit {
				members[i].Unfit = uint8(Pauses)
			}
		}
		if got := choosePeers(members, "0", nil)[0].ID; got != c.want {
			t.Errorf("%d of %d members are unfit: got peer %s first, want %s", c.unfit, c.members, got, c.want)
		}
	}
}

// Evidence that comes from a peer's own trouble does not make this node unfit.
func TestJudge_TroubledPeers(t *testing.T) {
	now, l := time.Unix(1000, 0), limitsFor(sec)
	stalls := delays{{now.Add(-time.Minute), 5 * sec}, {now, 20 * sec}}
	outage := delays{{now, 30 * sec}}
	well, sawOutage := &vitals{Period: window}, &vitals{Period: window, Network: outage.total(l)}
	cutOff := (&judge{limits: l, links: map[string]*probedLink{"": {chosen: now, waiting: now.Add(-20 * sec)}}}).report(now, window)
	for name, c := range map[string]struct {
		own  judge
		a, b probedLink
		want Reason
	}{
		"HealthyPeers":     {judge{pauses: stalls}, probedLink{vitals: well}, probedLink{vitals: well}, Pauses},
		"RelievedPeer":     {judge{pauses: stalls}, probedLink{vitals: well, unfit: Pauses}, probedLink{vitals: well}, Fit},
		"OneWitness":       {judge{}, probedLink{vitals: &vitals{AskerRestarts: true}}, probedLink{vitals: well}, Fit},
		"FirstToReconnect": {judge{}, probedLink{vitals: &cutOff, roundTrips: stalls}, probedLink{vitals: &cutOff, roundTrips: stalls}, Fit},
		"LossyLinks":       {judge{}, probedLink{vitals: well, roundTrips: stalls}, probedLink{vitals: well, roundTrips: outage}, Network},
		"BadLinkAndOutage": {judge{}, probedLink{vitals: sawOutage, roundTrips: stalls}, probedLink{vitals: well, roundTrips: outage}, Fit},
		"EarlierRelease":   {judge{leases: stalls}, probedLink{}, probedLink{}, Leases},
	} {
		c.a.answered, c.b.answered = now, now
		c.own.limits, c.own.links = l, map[string]*probedLink{"a": &c.a, "b": &c.b}
		if got := c.own.decide(now); got != c.want {
			t.Errorf("%s: got reason %d, want %d", name, got, c.want)
		}
	}
}

// A delay that all nodes share may cost only one node its leases, because that node owns the shards
// or is slightly slower. The node stays fit however often its leases expire.
func TestJudge_LeasesBesideDelayedPeers(t *testing.T) {
	now, l := time.Unix(1000, 0), limitsFor(sec)
	series := func(interval, took time.Duration) (d delays) {
		for ago := time.Minute; ago >= 0; ago -= interval {
			d.add(now.Add(-ago), took)
		}
		return d
	}
	for _, interval := range []time.Duration{sec, 3 * sec, 20 * sec} {
		expiries := series(interval, l.expiry())
		for name, c := range map[string]struct {
			peer judge
			want Reason
		}{
			"SlowDisks":   {judge{disk: series(interval, 70*ms)}, Fit},
			"ShortPauses": {judge{pauses: series(interval, 400*ms)}, Fit},
			"SlowLinks":   {judge{links: map[string]*probedLink{"": {answered: now, roundTrips: series(interval, 400*ms)}}}, Fit},
			"Expiries":    {judge{leases: expiries}, Fit},
			"FastDisks":   {judge{disk: series(sec, 30*ms)}, Leases},
			"RareDelays":  {judge{disk: series(time.Minute, 100*ms), pauses: series(time.Minute, 400*ms)}, Leases},
		} {
			c.peer.limits = l
			v := c.peer.report(now, window)
			peer := &probedLink{answered: now, vitals: &v}
			own := judge{limits: l, leases: expiries, links: map[string]*probedLink{"a": peer, "b": peer}}
			if got := own.decide(now); got != c.want {
				t.Errorf("%s, with an expiry every %v: got reason %d, want %d", name, interval, got, c.want)
			}
		}
	}
}

// Distant nodes share one nearby peer. When that peer restarts or stops, the vitals of the other nodes
// still describe their links to it for a few rounds.
func TestJudge_LosesItsBestLink(t *testing.T) {
	const lostAt, staleAt = 30, 30 + int(fresh/sec)
	for name, c := range map[string]struct {
		restarts    bool
		peersFollow int // the second from which the peers report slow links too
		want        Reason
	}{
		"Restarts":      {true, 1000, Fit},
		"Stops":         {false, staleAt + 3, Fit},
		"PeersStayFast": {false, 1000, Network},
	} {
		far := &probedLink{sameRole: true}
		j := judge{limits: limitsFor(sec), links: map[string]*probedLink{"a": far, "b": far, "near": {}}}
		for second := range 60 {
			now := time.Unix(int64(second), 0)
			far.roundTrips.add(now, 240*ms)
			far.answered, far.vitals = now, (&vitals{Period: window})
			if second >= c.peersFollow {
				far.vitals.Network = far.roundTrips.total(j.limits)
			}
			switch {
			case c.restarts && second == lostAt:
				j.links["near"] = &probedLink{}
			case c.restarts || second <= lostAt:
				j.links["near"].answered = now
			}
			j.decide(now)
		}
		if j.verdict != c.want {
			t.Errorf("%s: got reason %d, want %d", name, j.verdict, c.want)
		}
	}
}
