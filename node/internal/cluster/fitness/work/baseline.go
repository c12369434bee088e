package work

import "maps"

// A baseline says by UUID how the peers were doing before a move. It is immutable.
type baseline map[string]peerBaseline

type peerBaseline struct {
	failing int  // the fewest failing keys that the peer has reported
	suspect bool // the peer has been suspect all along, so the move has not caused its fault
}

func newBaseline(peers survey) baseline {
	b := baseline{}
	for i, r := range peers.reports {
		b[peers.from[i]] = peerBaseline{failing: r.groupFailing(), suspect: r.Suspect}
	}
	return b
}

// updated follows the peers that have improved, and adds those that are new to the cluster or to the sample.
// The recent failures of such a peer may be due to the move.
func (b baseline) updated(peers survey) baseline {
	next := maps.Clone(b)
	for i, r := range peers.reports {
		before, known := b[peers.from[i]]
		if !known {
			before.failing = r.keptFailing() - len(r.Fails)
		}
		next[peers.from[i]] = peerBaseline{failing: max(min(before.failing, r.groupFailing()), 0), suspect: before.suspect && r.Suspect}
	}
	return next
}

// growth counts the additional failing keys on the peers that were healthy, and on all peers. A peer on which
// the set has never worked may run the same broken release. An unfit peer only fails its own trials.
func (b baseline) growth(peers survey) (onHealthy, onAll int) {
	for i, r := range peers.reports {
		before := b[peers.from[i]]
		more := r.keptFailing() - before.failing
		if more <= 0 || r.Unfit {
			continue
		}
		onAll += more
		if !before.suspect && !r.NeverWorked {
			onHealthy += more
		}
	}
	return onHealthy, onAll
}
