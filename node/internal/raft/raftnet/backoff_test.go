package raftnet

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/transport/memnet"
)

// Dials to a peer that refuses immediately back off to at most two per second, however much Raft
// has to send. Without backoff they would keep a core busy. When the peer returns, at any address,
// messages flow within the longest backoff interval.
func TestConn_RefusedAtOnce(t *testing.T) {
	for name, back := range map[string]string{"SameAddress": "b:1", "NewAddress": "b:2"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, addrs := memnet.New(memnet.Options{}), new(book)
				a := newHost(t, listen(t, n, "a:1"), addrs, nodeA, clusterX)
				addrs.set(nodeB, "b:1") // nothing listens there
				c := a.connect(nodeB)
				for i := range uint64(3000) {
					a.send(c, nodeA, i)
					time.Sleep(10 * time.Millisecond)
				}
				const half, first = uint64(30 * time.Second / redialMax), 10
				got := a.f.Stats()
				if got.Dials < half/2 || got.Dials > half+first || got.DialErrors != got.Dials {
					t.Errorf("got %d dials in 30 s, of which %d failed, want all and about %d", got.Dials, got.DialErrors, half)
				}
				b := newHost(t, listen(t, n, back), addrs, nodeB, clusterX)
				if took := a.flows(c, nodeA, b, 5*time.Second); took > redialMax+50*time.Millisecond {
					t.Errorf("messages flow again after %v, want %v at most", took, redialMax)
				}
			})
		})
	}
}
