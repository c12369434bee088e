package node

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/owner"
	"github.com/oarlock/oarlock/node/internal/wire"
)

const (
	conformEvery = 500 * time.Millisecond // interval while changes are pending
	conformCheck = time.Minute            // interval while no change is pending
)

// conforming reconciles the members of a shard's Raft group with the shard's layout. Only the owner
// changes members.
//
// Raft's membership entries carry no owner stamp. Instead, the ID of the last membership change is
// read before the layout, and a change is refused if another has been made since. A change left
// behind by a deposed owner therefore does at most what was wanted after the last change.
type conforming struct {
	o       *ownership
	laidOut atomic.Uint64 // generation of the last layout that the members matched

	// caughtUp is the generation of the last layout whose new replicas had caught up while other
	// replicas were due to leave.
	caughtUp atomic.Uint64
	// behind is the node of a new replica that has not caught up, or "" if there is none.
	behind atomic.Pointer[string]
}

func (c *conforming) loop(ctx context.Context) {
	for {
		changed := c.o.l.g.moved.next()
		wait := conformEvery
		done, err := c.step(ctx)
		if done {
			wait = conformCheck
		}
		if err != nil && ctx.Err() == nil {
			c.o.l.g.n.aside().Debug("members are not as they are to be", "shard", c.o.l.g.id, "err", err)
		}
		t := time.NewTimer(wait)
		select {
		case <-t.C:
		case <-changed:
		case <-ctx.Done():
		}
		t.Stop()
		if ctx.Err() != nil {
			return
		}
	}
}

// describe fills in the group's membership as this owner last saw it.
func (c *conforming) describe(id *wire.Identity) {
	if m := c.o.l.members.Load(); m != nil {
		for replica, node := range m.Voters {
			id.Replicas, id.Voters = append(id.Replicas, replica), append(id.Voters, node)
		}
	}
	id.LaidOut, id.CaughtUp = c.laidOut.Load(), c.caughtUp.Load()
	if node := c.behind.Load(); node != nil {
		id.Behind = *node
	}
}

// step moves the membership toward the layout, one change at a time. It reports whether no change
// is left to make.
func (c *conforming) step(ctx context.Context) (done bool, err error) {
	l := c.o.l
	g, host := l.g, l.g.n.disk.host
	m, err := host.Members(ctx, g.id, g.n.c.ElectionTimeout)
	if err != nil {
		return false, err
	}
	l.members.Store(&m)
	actx, cancel := context.WithTimeout(ctx, g.n.ampleTime())
	defer cancel()
	set, err := g.layoutNow(actx)
	if err != nil {
		return false, err
	}
	g.n.learned(g, set)
	// Use the layout that was just read throughout, even if a newer one arrives. Otherwise a
	// learner that is no longer wanted, for example because it died, would be skipped by the check
	// below and then promoted.
	wanted := wantedIn(set)
	s := owner.NextStep(wanted, m, l.replica)
	behind := ""
	if s.Kind == owner.Promote {
		behind = c.late(ctx, wanted, m)
	}
	c.behind.Store(&behind)
	switch s.Kind {
	case owner.Settled:
		c.laidOut.Store(set.GetGeneration())
		return true, nil
	case owner.HandOver:
		return false, nil // The balancer hands the shard to a replica that stays.
	case owner.Promote:
		if behind != "" {
			return false, errBehind
		}
		if len(set.GetLeaving()) > 0 {
			c.caughtUp.Store(set.GetGeneration())
			// The planner now drops the leaving replicas, and then the learners are promoted.
			return false, nil
		}
		if id := c.outlived(ctx, wanted, m); id != 0 {
			s = owner.Step{Kind: owner.Remove, Replica: id}
		}
	case owner.Remove:
		// Remove a dead voter first. Until it is gone, the live one may be needed for a quorum.
		if id := c.outlived(ctx, wanted, m); id != 0 {
			s.Replica = id
		} else if !c.keepsMajority(ctx, m, s.Replica) {
			return false, errMajority
		}
	}
	if !c.o.good() {
		return false, errNotOwner
	}
	if err := host.Change(ctx, g.id, m.Change, s, 2*g.n.c.ElectionTimeout); err != nil {
		return false, err
	}
	g.n.logAside(func() { g.n.log.Info("changed members", "shard", g.id, "replica", s.Replica, "step", s.Kind.String()) })
	return c.step(ctx)
}

// late returns the node of a wanted learner that has not caught up, or "" if there is none.
func (c *conforming) late(ctx context.Context, wanted map[uint64]string, m owner.Members) string {
	for id, node := range m.Learners {
		if wanted[id] == "" {
			continue
		}
		// Only this loop changes members, so the replica remains the sole voter until this function
		// returns.
		if len(m.Voters) == 1 {
			c.o.l.g.n.disk.host.Confirm(c.o.l.g.id, id)
		}
		if !c.o.follows(ctx, id) {
			return node
		}
	}
	return ""
}

// outlived returns a dead, unwanted voter without which the others still have a quorum, or 0 if
// there is none. Such a voter is removed before a new one is promoted. Otherwise every quorum would
// need the new voter, and the shard would be lost if that voter died too.
func (c *conforming) outlived(ctx context.Context, wanted map[uint64]string, m owner.Members) uint64 {
	for _, id := range slices.Sorted(maps.Keys(m.Voters)) {
		if wanted[id] == "" && !c.o.l.g.n.alive(m.Voters[id]) && !c.o.follows(ctx, id) && c.keepsMajority(ctx, m, id) {
			return id
		}
	}
	return 0
}

// keepsMajority reports whether the voters other than the given one have a quorum that is currently
// keeping up. If not, removing that voter would be the last entry the group ever commits. The
// voters are asked directly, because gossip detects failures late.
func (c *conforming) keepsMajority(ctx context.Context, m owner.Members, but uint64) bool {
	if m.Voters[but] == "" {
		return true
	}
	up := 0
	for id := range m.Voters {
		if id != but && (id == c.o.l.replica || c.o.follows(ctx, id)) {
			up++
		}
	}
	return 2*up > len(m.Voters)-1
}

// Reasons why the membership cannot be changed yet.
var (
	errBehind   = errors.New("a new replica has not caught up")
	errMajority = errors.New("without that replica there would be no majority")
)
