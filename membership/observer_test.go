package membership

import (
	"iter"
	"testing"
	"time"
)

// An observer follows the members, even past a silent seed or the death of its seed, and no member
// learns of it.
func TestMembership_Observer(t *testing.T) {
	withCluster(t, func(t *testing.T, w *testCluster) {
		nodes := w.startAll(3)
		w.net.Drop(addrOf(9), addrOf(2))
		o := w.start(record(9, addrOf(9)), []string{addrOf(1), addrOf(2)}, func(c *Config) { c.Observer = true })
		w.until(2*pullHeadStart, "the observer knows all members", func() bool { return len(o.Members()) == 4 })
		nodes[0].kill()
		w.start(record(4, addrOf(4)), []string{addrOf(3)})
		w.until(25*time.Second, "the observer sees both changes", func() bool {
			return stateOf(o, testID(1)) == Failed && stateOf(o, testID(4)) == Alive
		})
		began := time.Now()
		if err := o.Leave(t.Context()); err != nil || time.Since(began) > 0 {
			t.Errorf("Leave: got %v after %v, want nil at once", err, time.Since(began))
		}
		if _, known := nodes[2].Member(testID(9)); known || nodes[2].Stats() != (Stats{}) {
			t.Errorf("got %v and %+v, want no trace of the observer", states(nodes[2]), nodes[2].Stats())
		}
	})
}

// A slow reader learns of a member's end after the member was forgotten.
func TestMembership_Retention_SlowWatch(t *testing.T) {
	withCluster(t, func(t *testing.T, w *testCluster) {
		nodes := w.startAll(2, func(c *Config) { c.Retention = func(Member) time.Duration { return time.Second } })
		next, stop := iter.Pull(nodes[0].Watch(t.Context()))
		defer stop()
		next()
		next()
		nodes[1].Leave(t.Context())
		w.until(2*time.Second, "the member is forgotten", func() bool { return len(nodes[0].Members()) == 1 })
		defer time.AfterFunc(time.Second, func() { nodes[0].Close() }).Stop()
		if m, _ := next(); m.ID != testID(2) || m.State != Left {
			t.Errorf("got %+v, want the member that left", m)
		}
	})
}
