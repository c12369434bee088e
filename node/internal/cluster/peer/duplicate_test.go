package peer_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/scenario/stub"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/rpc"
)

// Of two processes with one identity, exactly the younger or later-seen process is told to stop.
func TestClient_Duplicates(t *testing.T) {
	for name, c := range map[string]struct {
		from        int
		incarnation uint64
		method      uint16
		age         time.Duration
		code        uint16 // 0 if the request is admitted
		stops       bool   // this node fails
	}{
		"NewPeer":       {from: 2, incarnation: 1, method: wire.MethodOwner},
		"RestartedPeer": {from: 1, incarnation: 2, method: wire.MethodCluster, age: time.Hour},
		"CopyOfPeer":    {from: 1, incarnation: 1, method: wire.MethodOwner, code: wire.CodeTwin},
		"CallOfOwnCopy": {incarnation: 2, method: wire.MethodOwner, code: wire.CodeClosing},
		"YoungerCopy":   {incarnation: 2, method: wire.MethodCluster, code: wire.CodeTwin},
		"OlderOriginal": {incarnation: 1, method: wire.MethodCluster, age: time.Hour, code: wire.CodeClosing, stops: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := stub.Start(t, 2)[0]
			h := &wire.Header{From: stub.ID(c.from), Incarnation: c.incarnation}
			err := n.Peers.Admit(c.method, h)
			if err == nil && c.method == wire.MethodCluster {
				err = n.Peers.ResolveDuplicate(&wire.ClusterRequest{Header: h, Age: uint64(c.age)})
			}
			remote := new(rpc.RemoteError)
			if errors.As(err, &remote) != (c.code != 0) || remote.Code != c.code {
				t.Errorf("%s: got %v, want code %d", name, err, c.code)
			}
			if got := errors.Is(n.Runtime.Err(), base.ErrDirLocked); got != c.stops {
				t.Errorf("%s: the node stops: got %v, want %v", name, got, c.stops)
			}
		})
	}
}
