package membership

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/transport"
	"github.com/oarlock/oarlock/transport/memnet"
)

// largeRecord returns a record of node i with n tags that is within a few bytes of the size limit.
func largeRecord(t *testing.T, i, n int) Record {
	t.Helper()
	r := record(i, addrOf(i))
	r.Cluster, r.Zone, r.Tags = testID(99), "zone", map[string]string{}
	for k := range n {
		r.Tags[fmt.Sprint("k", k)] = ""
	}
	for k := 0; ; k = (k + 1) % n {
		next := r.clone()
		next.Tags[fmt.Sprint("k", k)] += "v"
		if _, err := encodeRecord(versionedRecord{Record: next, revision: 1 << 60}); err != nil || len(next.Tags["k0"]) >= maxText {
			break
		}
		r = next
	}
	if b, err := encodeRecord(versionedRecord{Record: r, revision: 1}); err != nil || len(b) < maxRecord-maxRecord/2 {
		t.Fatalf("a record of %d bytes, %v", len(b), err)
	}
	return r
}

// A narrow transport drops datagrams above an MTU, like a network that does not fragment.
type narrow struct {
	*memnet.Endpoint
	mtu     int
	largest *atomic.Int64 // size of the largest datagram offered for sending
	lost    *atomic.Int64
}

func (n narrow) WriteTo(b []byte, addr string) error {
	for old := n.largest.Load(); int64(len(b)) > old && !n.largest.CompareAndSwap(old, int64(len(b))); old = n.largest.Load() {
	}
	if len(b) > n.mtu {
		n.lost.Add(1)
		return nil
	}
	return n.Endpoint.WriteTo(b, addr)
}

var _ transport.ContextAccepter = narrow{}

// A node that never knew B receives B's leave announcement, alone or in any order with everything
// else that B sent. Once B's newest record arrives, the node has that complete record and sees B as
// alive.
//
// See https://github.com/tarantool/membership/pull/90.
func TestLeave_OfUnknownMember(t *testing.T) {
	rng := rand.New(rand.NewPCG(8, 0))
	first, second := largeRecord(t, 2, 3), largeRecord(t, 2, 5).restarted(addrOf(7))
	newest := versionedRecord{Record: second, revision: 2}
	alive := func(c versionedRecord) func(*table) {
		return func(tab *table) {
			if b := mustEncode(t, c); tab.validateAlive(c.ID, b) == nil {
				tab.onAlive(c.ID, b)
			}
		}
	}
	farewell := versionedRecord{Record: first, revision: 3, leaving: true}
	gone := func(tab *table) { tab.onDown(first.ID) }
	said := []func(*table){
		alive(versionedRecord{Record: first, revision: 1}), alive(versionedRecord{Record: first, revision: 2}), alive(farewell), gone, gone,
		func(tab *table) { tab.mergeLeaveRecord(mustEncode(t, farewell)) }, func(tab *table) { tab.onProbeFailed(first.ID) },
		alive(versionedRecord{Record: second, revision: 1}), alive(newest),
	}
	for range 1000 {
		tab := tableWith(t)
		for range rng.IntN(4) { // only the leave announcement
			[]func(*table){gone, said[5]}[rng.IntN(2)](tab)
		}
		if _, ok := tab.member(first.ID); ok {
			t.Fatal("a farewell alone made a member")
		}
		// Some arrive twice.
		order := append(slices.Clone(said), said[rng.IntN(len(said))], said[rng.IntN(len(said))])
		rng.Shuffle(len(order), func(i, k int) { order[i], order[k] = order[k], order[i] })
		for _, say := range order[:rng.IntN(len(order)+1)] { // and some never arrive
			say(tab)
		}
		alive(newest)(tab)
		tab.onProbeAck(first.ID)
		m, _ := tab.member(first.ID)
		if d := cmp.Diff(second, m.Record); d != "" || m.State != Alive {
			t.Fatalf("%v, (-want +got):\n%s", m.State, d)
		}
	}
}

// The same holds through memberlist, on a network that drops and reorders packets. A node that
// joined after B left does not know B. When B returns, all nodes have its complete record.
//
// See https://github.com/tarantool/membership/pull/90.
func TestLeave_UnknownMemberReturns(t *testing.T) {
	for seed := range nightly(2, 30) {
		withCluster(t, func(t *testing.T, w *testCluster) {
			w.net = memnet.New(memnet.Options{Seed: uint64(seed), Delay: 5 * time.Millisecond, Jitter: 50 * time.Millisecond})
			sites := w.startAll(3)
			for i := 1; i <= 5; i++ {
				for k := 1; k < i; k++ {
					w.net.Loss(addrOf(i), addrOf(k), 0.1)
				}
			}
			b := sites[2]
			if err := b.Leave(t.Context()); err != nil {
				t.Fatal(err)
			}
			b.kill()
			late := w.start(record(4, addrOf(4)), []string{addrOf(1), addrOf(2)})
			w.until(30*time.Second, "the late one is in", func() bool { return converged([]*testNode{sites[0], sites[1], late}) })
			time.Sleep(20 * time.Second)
			if m, ok := late.Member(testID(3)); ok {
				t.Errorf("the late one made %+v of a farewell", m)
			}
			r := largeRecord(t, 3, 4)
			r.Incarnation, r.Nonce, r.Addr = 2, 77, addrOf(5)
			sites[2] = w.start(r, []string{addrOf(1)})
			w.until(time.Minute, "B is back everywhere", func() bool {
				for _, s := range append(sites, late) {
					if m, _ := s.Member(testID(3)); m.State != Alive || !cmp.Equal(m.Record, r) {
						return false
					}
				}
				return true
			})
		})
	}
}
