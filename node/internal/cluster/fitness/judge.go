package fitness

import "time"

const (
	// margin is how many times longer than a peer's a node's delays must be.
	margin = 3
	// fresh is how long a symptom or a peer's answer counts as current.
	fresh = 15 * time.Second
	// fullFor is how long a disk must be nearly full, so that gossip can show the peers whose disks
	// have filled at the same time.
	fullFor = 2250 * time.Millisecond
	// relinkTime is how long networks are not compared after the loss of a link, which may have been
	// the best link. A restarted peer answers within that time, and the others notice a stopped peer too.
	relinkTime = 5 * time.Second

	// A node is fit again once it has had no symptom for the recovery time, which doubles with each
	// relapse within maxRecovery.
	minRecovery = time.Minute
	maxRecovery = 16 * time.Minute
)

// vitals is a node's answer to a probe. It sums the node's delays over the period in which both
// nodes were running. Nodes of different releases exchange it, so fields may only be added.
type vitals struct {
	Period  time.Duration `json:"period"`
	Pauses  time.Duration `json:"pauses"`
	Network time.Duration `json:"network"` // of the best link
	Disk    time.Duration `json:"disk"`
	Syncs   int           `json:"syncs"` // the number of delays in Disk
	Leases  time.Duration `json:"leases"`
	// AskerRestarts means that the node has seen the asker restart repeatedly.
	AskerRestarts bool `json:"asker_restarts"`
}

// A probedLink is what this node knows about one process of a peer that it compares itself with.
type probedLink struct {
	incarnation uint64
	sameRole    bool      // both nodes have replicas, or neither has
	full        bool      // the peer's disk is nearly full
	unfit       Reason    // the verdict on the peer
	chosen      time.Time // when the peer was last chosen for comparison
	probing     bool      // a probe is in flight
	waiting     time.Time // when the first unanswered probe was sent, or zero
	answered    time.Time
	roundTrips  delays
	vitals      *vitals // nil if the peer's release does not report them
}

// A judge holds the evidence and derives the verdict. It has no clock, network or goroutine.
type judge struct {
	limits               limits
	pauses, disk, leases delays
	fullSince            time.Time // zero unless the disk is nearly full
	links                map[string]*probedLink
	linked               int       // the number of answering links at the last decision
	linkLost             time.Time // when that number last fell

	// extraMargin is added to margin in a large cluster. Among hundreds of overloaded nodes, some are
	// always unlucky.
	extraMargin time.Duration

	verdict     Reason
	lastSymptom time.Time
	recovery    time.Duration
}

// setLimits follows a change of the election timeout. A rise shows that most nodes are slow, so the
// expired leases and a verdict that rests on delays no longer count against this node.
func (j *judge) setLimits(l limits) {
	if l.stall > j.limits.stall {
		j.leases = nil
		if j.verdict.Slow() {
			j.verdict, j.recovery = Fit, 0
		}
	}
	j.limits = l
}

// decide updates the verdict and returns it. Becoming unfit takes a comparison with the peers. The
// verdict then stands while the symptom lasts, so that a peer's restart does not bring work back.
func (j *judge) decide(now time.Time) Reason {
	linked := len(j.answering(now))
	if linked < j.linked {
		j.linkLost = now
	}
	j.linked = linked
	reason, at := Fit, time.Time{}
	for r := Pauses; r <= FullDisk && reason == Fit; r++ {
		at = j.symptom(r, now, window)
		if now.Sub(at) < fresh && (r == j.verdict || j.standsOut(r, now)) {
			reason = r
		}
	}
	switch {
	case reason != Fit:
		if j.verdict == Fit {
			if now.Sub(j.lastSymptom) > j.recovery+maxRecovery {
				j.recovery = 0
			}
			j.recovery = min(max(2*j.recovery, minRecovery), maxRecovery)
		}
		j.verdict, j.lastSymptom = reason, later(j.lastSymptom, at)
	case j.verdict != Fit && now.Sub(j.lastSymptom) >= j.recovery:
		j.verdict = Fit
	}
	if j.restarts(now) { // The peers time the recovery from a crash loop.
		return Restarts
	}
	return j.verdict
}

// restarts reports whether most peers have seen this node restart repeatedly. One sick peer may have
// missed its clean shutdowns.
func (j *judge) restarts(now time.Time) bool {
	links, witnesses := j.answering(now), 0
	for _, l := range links {
		if l.vitals != nil && l.vitals.AskerRestarts {
			witnesses++
		}
	}
	return 2*witnesses > len(links)
}

// symptom returns when the node last had a symptom within the given period, or the zero time.
func (j *judge) symptom(r Reason, now time.Time, period time.Duration) time.Time {
	switch {
	case r == Network:
		// Heavy loss causes a few long outages. With capped delays, such a link would pass for the best.
		return j.bestLink(now, period, delays.waited).lastSymptom(j.limits)
	case r != FullDisk:
		return j.delaysOf(r, now, period).lastSymptom(j.limits)
	case j.fullSince.IsZero() || now.Sub(j.fullSince) < fullFor:
		return time.Time{}
	}
	return now
}

// delaysOf returns the delays of one kind within the given period. The network is as good as its
// best link, so that a sick peer does not count against this node.
func (j *judge) delaysOf(r Reason, now time.Time, period time.Duration) delays {
	from := now.Add(-period)
	switch r {
	case Pauses:
		return j.pauses.after(from)
	case SlowDisk:
		return j.disk.after(from)
	case Leases:
		return j.leases.after(from)
	}
	return j.bestLink(now, period, delays.total)
}

// bestLink returns the round trips within the given period of the link with the lowest cost.
func (j *judge) bestLink(now time.Time, period time.Duration, cost func(delays, limits) time.Duration) (d delays) {
	for i, l := range j.answering(now) {
		if trips := l.roundTrips.after(now.Add(-period)); i == 0 || cost(trips, j.limits) < cost(d, j.limits) {
			d = trips
		}
	}
	return d
}

// standsOut reports whether most peers are clearly better than this node. If some peers have this
// node's role, only those count, because all workers may be busier or farther away than the replicas.
func (j *judge) standsOut(r Reason, now time.Time) bool {
	links := j.answering(now)
	if r == Network && len(links) < 2 {
		return false // One link does not show which of its ends is at fault.
	}
	if r == Network && now.Sub(j.linkLost) < relinkTime {
		return false
	}
	var alike, all struct{ better, count int }
	for _, l := range links {
		better, ok := j.compare(r, l, now)
		if !ok {
			continue
		}
		tally := &all
		if l.sameRole {
			tally = &alike
		}
		tally.count++
		if better {
			tally.better++
		}
	}
	if alike.count > 0 {
		all = alike
	}
	return 2*all.better > all.count
}

// compare reports whether a peer is clearly better than this node, if the two can be compared.
func (j *judge) compare(r Reason, l *probedLink, now time.Time) (better, ok bool) {
	v := l.vitals
	switch {
	case r == FullDisk:
		return !l.full, l.sameRole
	case r == l.unfit && r != Network, l.unfit == Busy:
		return false, true // The peer may be better only because this node has its load.
	case v == nil: // Nothing is known of the peer, but two expired leases are reason enough to leave.
		return true, r == Leases
	}
	own := j.delaysOf(r, now, v.Period)
	theirs := v.Pauses
	switch r {
	case Network:
		theirs = max(v.Pauses, v.Network)
	case SlowDisk:
		if 2*v.Syncs < len(own) {
			return false, false // An idle disk shows nothing.
		}
		theirs = v.Disk
	case Leases:
		// A lease also expires if the peers are slow, so their delays count as the expiries that they
		// could cause. A slow sync is enough, because a confirmation can wait for several syncs in a row.
		theirs = max(v.Leases, j.limits.asExpiries(max(v.Pauses, v.Network), j.limits.stall), j.limits.asExpiries(v.Disk, j.limits.slow))
	}
	return !j.symptom(r, now, v.Period).IsZero() && own.total(j.limits) >= (margin+j.extraMargin)*theirs, true
}

// answering returns the links whose peers have answered recently.
func (j *judge) answering(now time.Time) (links []*probedLink) {
	for _, l := range j.links {
		if now.Sub(l.answered) < fresh {
			links = append(links, l)
		}
	}
	return links
}

// report returns this node's vitals for the given period.
func (j *judge) report(now time.Time, period time.Duration) vitals {
	total := func(r Reason) time.Duration { return j.delaysOf(r, now, period).total(j.limits) }
	v := vitals{
		Period: period, Pauses: total(Pauses), Network: total(Network), Leases: total(Leases),
		Disk: total(SlowDisk), Syncs: len(j.delaysOf(SlowDisk, now, period)),
	}
	if len(j.answering(now)) == 0 { // After a shared outage, the asker may be the first to reconnect.
		for _, l := range j.links {
			if now.Sub(l.chosen) < fresh && !l.waiting.IsZero() {
				v.Network = max(v.Network, l.roundTrips.total(j.limits)+now.Sub(l.waiting))
			}
		}
	}
	return v
}
