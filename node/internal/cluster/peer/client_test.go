//go:build integration

package peer_test

import (
	"context"
	"fmt"
	"io"
	"testing"
	"testing/synctest"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/scenario/stub"
	"github.com/oarlock/oarlock/transport/rpc"
)

// A request counts as not executed only if it was never sent or the peer refused it.
func TestNotDone(t *testing.T) {
	for err, want := range map[error]bool{
		rpc.ErrNotSent:           true,
		peer.ErrNoAddress:        true,
		peer.InvalidRequest(1):   true,
		rpc.ErrInterrupted:       false,
		context.DeadlineExceeded: false,
		io.ErrUnexpectedEOF:      false,
	} {
		if got := peer.NotDone(fmt.Errorf("call: %w", err)); got != want {
			t.Errorf("%v: got %v, want %v", err, got, want)
		}
	}
}

// A node with a stalled disk is no voter. A node that is shutting down still votes.
func TestClient_Health(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peers, self := stub.Start(t, 2)[0].Peers, stub.ID(0)
		for _, c := range []struct{ stalled, leaves, quorum, stays bool }{
			{quorum: true, stays: true}, {leaves: true, quorum: true}, {stalled: true},
		} {
			if err := peers.Gossip.Update(func(r *membership.Record) { r.Stalled, r.Leaves = c.stalled, c.leaves }); err != nil {
				t.Fatal(err)
			}
			quorum := peers.NoQuorum(1, []string{self, stub.ID(1)}) == ""
			if quorum != c.quorum || peers.Stays(self) != c.stays {
				t.Errorf("%+v: got quorum %v, stays %v", c, quorum, peers.Stays(self))
			}
		}
	})
}
