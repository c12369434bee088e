package forward

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/oarlock/oarlock/node/internal/scenario/stub"
)

// A response is abandoned if gossip has already forgotten its node, but not while the node is alive.
func TestHandler_AwaitNodeGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := stub.Start(t, 2)[0]
		f := &Handler{Service: NewService(n.Runtime, n.Peers)}
		for node, want := range map[string]bool{stub.ID(1): false, stub.ID(7): true} {
			ctx, cancel := context.WithTimeout(t.Context(), 2*ownerGoneTimeout)
			if got := f.awaitNodeGone(ctx, node); got != want {
				t.Errorf("node %s: got %v, want %v", node, got, want)
			}
			cancel()
		}
	})
}
