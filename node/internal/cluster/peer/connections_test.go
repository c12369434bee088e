package peer

import (
	"testing"

	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/rpc"
)

// The polls of watches do not wait behind writes, and their large replies delay no write.
func TestClient_WatchesAvoidWrites(t *testing.T) {
	c := &Client{client: new(rpc.Client), longPollClient: new(rpc.Client)}
	if c.clientFor(wire.MethodChanges, &wire.ChangesRequest{Wait: 1}) == c.clientFor(wire.MethodOwner, &wire.OwnerRequest{}) {
		t.Error("a watch polls over the connection of writes")
	}
}
