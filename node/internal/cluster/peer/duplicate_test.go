//go:build integration

package peer_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/stub"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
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

// Whatever is at the previous address, the check leaves half of a deadline for the start.
func TestClient_ProbeFormer_Silence(t *testing.T) {
	const own, former = "127.0.0.2:7400", "127.0.0.1:7400"
	for connects, want := range map[bool]time.Duration{true: time.Second, false: 500 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			n := stub.Start(t, 1)[0] // It listens at former, and answers no call.
			if !connects {
				n.Network.Drop(own, former)
			}
			end, listenErr := n.Network.Listen(own)
			dir, err := datadir.Open(&env.Env{FS: vfs.NewMem()}, "/data", 1)
			if err := errors.Join(listenErr, err); err != nil {
				t.Fatal(err)
			}
			c := peer.New(n.Runtime, dir, end, nil)
			defer func() { _ = errors.Join(c.Close(), end.Close(), dir.Close()) }()
			book, err := datadir.LoadAddresses(dir)
			if err := errors.Join(err, book.Update(former, nil)); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			began := time.Now()
			if err := c.ProbeFormer(ctx); err != nil || time.Since(began).Round(10*time.Millisecond) != want {
				t.Errorf("connects %v: got %v after %v, want nil after %v", connects, err, time.Since(began), want)
			}
		})
	}
}
