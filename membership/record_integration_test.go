//go:build integration

package membership

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/transport/memnet"
)

// Maximum-size records never produce a datagram above the Ethernet MTU.
// Even if only 576 bytes pass, all members get each other's complete and newest record, and none is
// marked failed, because larger data travels by stream. User broadcasts carry nothing.
//
// See https://github.com/prometheus/alertmanager/issues/1412.
func TestGossip_DatagramsFit(t *testing.T) {
	for _, mtu := range []int{1400, 576} {
		t.Run(fmt.Sprintf("mtu %d", mtu), func(t *testing.T) {
			withCluster(t, func(t *testing.T, w *testCluster) {
				var largest, lost atomic.Int64
				var sites []*testNode
				for i := 1; i <= 6; i++ {
					sites = append(sites, w.start(largeRecord(t, i, 1+5*i), []string{addrOf(1)}, func(c *Config) {
						c.Transport = narrow{c.Transport.(*memnet.Endpoint), mtu, &largest, &lost}
					}))
				}
				w.until(time.Minute, "all see each other", func() bool { return converged(sites) })
				for _, s := range sites {
					if err := s.Update(func(r *Record) { r.Tags["k0"] = strings.Repeat("w", len(r.Tags["k0"])) }); err != nil {
						t.Fatal(err)
					}
				}
				w.until(time.Minute, "all see the changes", func() bool {
					for _, s := range sites {
						for _, other := range sites {
							if m, _ := s.Member(other.Self().ID); m.State != Alive || !cmp.Equal(m.Record, other.Self()) {
								return false
							}
						}
					}
					return true
				})
				if got := largest.Load(); got > 1400 {
					t.Errorf("a datagram of %d bytes, want at most 1400", got)
				}
				if narrow := mtu < 1400; narrow != (lost.Load() > 0) {
					t.Errorf("%d datagrams were too large for %d bytes", lost.Load(), mtu)
				}
				for _, s := range sites {
					if b := (delegate{s.table}).GetBroadcasts(0, maxPacket); len(b) > 0 {
						t.Errorf("%d user broadcasts", len(b))
					}
				}
			})
		})
	}
}

// The data that a node adds to a full state exchange has the same bound with 1 or 5000 members,
// however many of them left. The receiver gets what was included.
//
// See https://github.com/prometheus/alertmanager/issues/1412.
func TestGossip_ExchangeIsBounded(t *testing.T) {
	rng := rand.New(rand.NewPCG(7, 5))
	sizes := []int{1, 2, maxLeaveRecords, maxLeaveRecords + 1, 127, 128, 255, 256, 300, 5000}
	for range nightly(1, 100) {
		sizes = append(sizes, 1+rng.IntN(nightly(1000, 5000)))
	}
	thick := largeRecord(t, 2, 2)
	for _, n := range sizes {
		from, to := tableWith(t), tableWith(t)
		want := 0
		for i := range n {
			r := thick
			r.ID, r.Nonce = testID(i+10), uint64(i)
			b := mustEncode(t, versionedRecord{Record: r, revision: 1})
			for _, tab := range []*table{from, to} {
				if tab.validateAlive(r.ID, b) == nil {
					tab.onAlive(r.ID, b)
				}
			}
			if rng.IntN(4) == 0 && i < maxMembers-1 {
				receiveAlive(t, from, versionedRecord{Record: r, revision: 2, leaving: true})
				from.onDown(r.ID)
				to.onDown(r.ID)
				want++
			}
		}
		want = min(want, maxLeaveRecords)
		state := (delegate{from}).LocalState(true)
		if limit := maxLeaveRecords * (2 + maxRecord); len(state) > limit {
			t.Errorf("%d members: %d bytes, want at most %d", n, len(state), limit)
		}
		(delegate{to}).MergeRemoteState(state, true)
		got := 0
		for _, m := range to.members() {
			if m.State == Left {
				got++
				if was, _ := from.member(m.ID); was.State != Left || !cmp.Equal(was, m) {
					t.Errorf("%d members: %s is left, was %v", n, m.ID, was.State)
				}
			}
		}
		if got != want {
			t.Errorf("%d members: %d are heard to have left, want %d", n, got, want)
		}
	}
}
