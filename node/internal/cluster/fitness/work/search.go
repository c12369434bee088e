package work

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/oarlock/oarlock/membership"
)

// maxProbed is how many peers one probe asks about a set.
const maxProbed = 3 * sampleSize

// A search looks for a peer with working runs. In a large cluster in which few peers have keys, it takes
// several probes. It is immutable.
type search struct {
	witness string   // the peer that had working runs at the latest probe, or ""
	asked   []string // the peers that had none
	reports int      // from those peers
	silent  int      // those peers that did not answer
}

// mayWorkOnPeer continues the set's search. It returns false once no peer is left that could have working runs.
func (s *Set) mayWorkOnPeer(ctx context.Context, progress *atomic.Pointer[search]) bool {
	m := s.monitor
	// Waiting peers come last, because a sample of them would make a broken release look like an outage.
	peers := m.peersInOrder(func(p membership.Member) bool { return !p.Waiting })
	peers = slices.DeleteFunc(peers, func(id string) bool {
		p, _ := m.peers.Gossip.Member(id)
		return s.group == Shards && p.NoReplicas
	})
	next, exhausted := progress.Load().step(peers, func(batch []string, enough func(survey) bool) survey {
		return m.survey(ctx, question{Set: s.name}, batch, enough)
	})
	if ctx.Err() != nil {
		return true
	}
	progress.Store(&next)
	return !exhausted
}

// step asks up to maxProbed further peers.
func (s search) step(peers []string, ask func(batch []string, enough func(survey) bool) survey) (next search, exhausted bool) {
	left := slices.DeleteFunc(slices.Clone(peers), func(id string) bool { return slices.Contains(s.asked, id) })
	if i := slices.Index(left, s.witness); i > 0 {
		left[0], left[i] = left[i], left[0]
	}
	found := ask(left[:min(len(left), maxProbed)], func(found survey) bool {
		return found.some(report.hasWorkingRuns) || s.reports+len(found.reports) >= sampleSize
	})
	if i := slices.IndexFunc(found.reports, report.hasWorkingRuns); i >= 0 {
		return search{witness: found.from[i]}, false
	}
	next = search{asked: slices.Concat(s.asked, left[:found.asked]), reports: s.reports + len(found.reports), silent: s.silent + found.silent}
	if found.asked < len(left) && next.reports < sampleSize {
		return next, false
	}
	return search{}, next.silent == 0 || next.reports > 0
}
