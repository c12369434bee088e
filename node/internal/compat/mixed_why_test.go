//go:build integration

package compat_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/cluster/moves"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/internal/compat/worker/tenants"
)

// A system shard on a release keeps a full history within its bound, and still plans. Moves away from
// that release have their causes.
func TestMixed_HistoryOfMoves(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	ctx, old, c := t.Context(), rig.BuildRelease(t), rig.Stopped(t, 2)
	c.Start(0, old, rig.Config{"Bootstrap": 1, "Shards": 1})
	c.Start(1, old, rig.Config{"NoReplicas": true, "Bootstrap": 0, "Shards": 0})
	c.AwaitReady()
	n, err := node.Open(ctx, node.Config{Name: "new", Bind: "127.0.0.1:0", Join: []string{c.Addr(0)}, NoReplicas: true, Logger: hclog.NewNullLogger()})
	must(t, err)
	defer n.Close()
	must(t, n.Ready(ctx))
	recorder := bridge.Of(n).Moves
	isStored := func(cause moves.Cause, subjects ...moves.Subject) bool {
		entries, err := recorder.Stored(ctx, subjects...)
		must(t, err)
		return slices.ContainsFunc(entries, func(e moves.Entry) bool { return e.Cause == cause })
	}

	filler := func(i int) moves.Subject { return moves.Key("filler", fmt.Sprintf("%0900d", i)) }
	for i := range 4000 {
		recorder.Assigned(filler(i), moves.Former{Vacant: true})
		recorder.Began(filler(i), 1)
		if i%1000 == 999 {
			c.Await("the history grows", func() bool { return isStored(moves.Placed, filler(i)) })
		}
	}
	c.Await("the oldest moves are removed", func() bool { return !isStored(moves.Placed, filler(0)) })

	set, err := tenants.Open(ctx, n, tenants.PerKey)
	must(t, err)
	c.Must(1, protocol.Request{Op: "run-tasks", Key: tenants.PerKey})
	var keys []moves.Subject
	for _, key := range []string{"a", "b"} {
		keys = append(keys, moves.Key(tenants.PerKey, key))
		must(t, set.Put(ctx, key, "v"))
		c.Await("the task runs", func() bool {
			_, err := n.Shard(key).Get(ctx, key)
			return err == nil
		})
	}
	go tenants.Run(ctx, n, set, func(err error) { t.Error(err) }) // Stops with the node.
	c.Await("a key moves for balance", func() bool { return isStored(moves.Balance, keys...) })
	c.Stop(1)
	c.Await("a key moves for a shutdown", func() bool { return isStored(moves.Shutdown, keys...) })
	for _, key := range keys { // The release reads what the working tree has recorded.
		await(t, c, 0, "admin", "GET why?set="+key.Name+"&key="+key.Key, func(h admin.KeyHistory) bool {
			return len(h.Changes) > 0 && h.Changes[0].To == n.Name()
		})
	}

	_, err = n.Plan(ctx)
	must(t, err)
}
