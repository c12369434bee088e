//go:build integration

package sick_test

import (
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A replicaMove is a cluster in which a follower's replica of shard 1 moves, while a client holds a lock.
type replicaMove struct {
	*nodetest.Cluster
	lock                                   node.Hold
	owner, staying, leaving, added, holder int
}

func runMove(t *testing.T, f func(t *testing.T, m *replicaMove)) {
	t.Helper()
	harness.Run(t, 5, &nodetest.Options{Shards: 1, NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
		owner := c.AwaitOwner(1)
		c.PinOwner(1, owner)
		m := &replicaMove{Cluster: c, owner: owner, holder: 4}
		m.added = harness.Others(c, c.Replicas(1)...)[0]
		followers := harness.Others(c, owner, m.added, m.holder)
		m.staying, m.leaving = followers[0], followers[1]
		m.lock = harness.LockFor(t, c.Node(m.holder).ShardAt(1), "l", 4*sec)
		time.Sleep(3 * sec)
		f(t, m)
	})
}

// promote begins the move, and waits until the added replica knows that it votes.
func (m *replicaMove) promote(t *testing.T) {
	t.Helper()
	added := m.Node(m.added)
	err := harness.Inspect(m.Node(m.owner)).SetReplicas(harness.Within(t, time.Minute), 1, m.Node(m.owner).ID(), m.Node(m.staying).ID(), added.ID())
	harness.WantErr(t, "move", err, nil)
	m.Await("the promotion", func() bool { return harness.Inspect(added).IsVoter(1, added.ID()) })
}

// awaitRemoval waits until the added replica knows that the move is complete.
func (m *replicaMove) awaitRemoval() {
	leaving := m.Node(m.leaving).ID()
	m.Await("the removal", func() bool { return !harness.Inspect(m.Node(m.added)).IsVoter(1, leaving) })
}

// A voter's promises count although the voter has not read the new membership yet.
func TestVoters_SplitMemberships(t *testing.T) {
	runMove(t, func(t *testing.T, m *replicaMove) {
		m.Drop(m.owner, m.staying)
		m.promote(t)
		m.awaitRemoval()
		time.Sleep(sec)
		m.Isolate(m.owner)
		wantKeptByVoters(t, m.Cluster, m.lock)
	})
}

// A holder asks a replica that has left the layout, for as long as that replica votes.
func TestVoters_OutsideLayout(t *testing.T) {
	runMove(t, func(t *testing.T, m *replicaMove) {
		m.Drop(m.holder, m.leaving) // The holder must not remember that voter from its last majority.
		time.Sleep(3 * sec)
		for i := range m.holder {
			m.Disk(i).Slow(100 * ms) // The removal takes three commits, so it cannot follow the promotion at once.
		}
		m.promote(t)
		m.Heal()
		m.Isolate(m.staying)
		wantKeptByVoters(t, m.Cluster, m.lock)
		if !harness.Inspect(m.Node(m.added)).IsVoter(1, m.Node(m.leaving).ID()) {
			t.Error("the replica was removed before the test could use it")
		}
	})
}

// Promises count from the moment of a removal, although it has followed the promotion within one poll.
func TestVoters_SuccessiveChanges(t *testing.T) {
	runMove(t, func(t *testing.T, m *replicaMove) {
		m.promote(t)
		m.awaitRemoval()
		m.Isolate(m.leaving)
		wantKeptByVoters(t, m.Cluster, m.lock)
	})
}
