package nodetest

import (
	"slices"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// A track holds all grants of one exclusive resource.
type track struct {
	holds []*tracked
	high  node.Token
}

type tracked struct {
	hold node.Hold
	lost error // the first error from Check
}

// Track checks an exclusive hold, such as a lock, until the test ends. Among the holds tracked
// under one name, at most one may be trusted at any instant, each must have a larger token than the
// earlier ones, and a lost hold must stay lost. Tracking the same hold again is allowed, for
// example in an Own callback that is retried.
func (c *Cluster) Track(name string, h node.Hold) {
	if run, ok := h.(*node.Run); ok { // A failed check of the run would change the outcome of its job.
		h = bridge.HoldOf(run)
	}
	k := c.checks
	k.mu.Lock()
	t := k.tracks[name]
	if t == nil {
		t = &track{}
		k.tracks[name] = t
	}
	if slices.ContainsFunc(t.holds, func(x *tracked) bool { return x.hold == h }) {
		k.mu.Unlock()
		return
	}
	high := t.high
	t.high = max(high, h.Token())
	t.holds = append(t.holds, &tracked{hold: h})
	k.mu.Unlock()
	if h.Token() <= high {
		k.failf("%s was granted with token %d after token %d", name, h.Token(), high)
	}
	k.checkTracks()
}

// checkTracks checks the invariants of all tracked holds.
func (k *checker) checkTracks() {
	k.mu.Lock()
	tracks := make(map[string][]*tracked, len(k.tracks))
	for name, t := range k.tracks {
		tracks[name] = t.holds[:len(t.holds):len(t.holds)]
	}
	k.mu.Unlock()
	for name, holds := range tracks {
		k.checkTrack(name, holds)
	}
}

// checkTrack checks the holds in turn, then checks the trusted ones again. A lost hold is never
// trusted again, so a hold that passes twice was trusted at the same time as the last one.
func (k *checker) checkTrack(name string, holds []*tracked) {
	var trusted []*tracked
	for _, t := range holds {
		err := t.hold.Check()
		k.mu.Lock()
		lost := t.lost
		if lost == nil {
			t.lost = err
		}
		k.mu.Unlock()
		switch {
		case err == nil && lost != nil:
			k.failf("%s: token %d is trusted again after %v", name, t.hold.Token(), lost)
		case err == nil:
			trusted = append(trusted, t)
		}
	}
	if len(trusted) < 2 || k.c.standing() {
		return
	}
	for i, t := range trusted {
		if i < len(trusted)-1 && t.hold.Check() == nil {
			k.failf("%s: tokens %d and %d are both trusted", name, t.hold.Token(), trusted[len(trusted)-1].hold.Token())
		}
	}
}
