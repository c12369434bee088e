//go:build integration

package compat_test

import (
	"context"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/bank"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// A pool worker that runs 0.3.0 neither drops nor runs the messages from and to its entities. They
// arrive once a newer worker has taken over.
func TestMixed_Messages(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	ctx, old, c := t.Context(), rig.BuildRelease(t, "0.3.0"), rig.Stopped(t, 1)
	config := node.Config{MaxFormat: 3, Name: "new", Dir: t.TempDir(), Bind: "127.0.0.1:0", Bootstrap: 1, Shards: 2, Logger: hclog.NewNullLogger()}
	n, err := node.Open(ctx, config)
	must(t, err)
	defer n.Close()
	c.Start(0, old, rig.Config{"NoReplicas": true, "Bootstrap": 0, "Shards": 0, "Join": []string{n.Addr()}})
	c.AwaitReady() // The release can join only before the format is raised.
	config.MaxFormat, config.Bind = 0, n.Addr()
	must(t, n.Close())
	n, err = node.Open(ctx, config)
	must(t, err)
	defer n.Close()
	c.Await("the format is raised", func() bool { return n.ClusterFormat() > 3 })

	pooled, changePooled, err := bank.Open(ctx, n, bank.InPool)
	must(t, err)
	plain, changePlain, err := bank.Open(ctx, n, bank.OnShards)
	must(t, err)
	pay := func(from *entity.Kind[bank.Account], to *bank.Operation) {
		_, err := entity.Define(from, "pay", func(ctx context.Context, _ *entity.Entity[bank.Account], amount int) (int, error) {
			return 0, to.Send(ctx, "payee", bank.Change{Amount: amount})
		}).Call(ctx, "payer", 7)
		must(t, err)
	}
	serving, stop := context.WithCancel(ctx)
	stopped := make(chan error)
	go func() { stopped <- pooled.Serve(serving) }() // stops with its context
	pay(pooled, changePlain)
	stop()
	<-stopped

	c.Must(0, protocol.Request{Op: "open-features"})
	c.Must(0, changeEntity(bank.InPool, "payer", "", bank.Change{Amount: 1}))
	c.Must(0, changeEntity(bank.InPool, "payer", "", bank.Change{Delete: true}))
	go plain.Serve(ctx) // stops with the test
	pay(plain, changePooled)
	c.Await("the old worker has refused the message", func() bool {
		stats, _ := entity.StatsOf(ctx, n, bank.OnShards)
		return stats.Messages.Failed > 1
	})
	go pooled.Serve(ctx) // stops with the test
	c.Stop(0)
	for _, kind := range []*entity.Kind[bank.Account]{plain, pooled} {
		c.Await("the message to "+kind.Name()+" has arrived once", func() bool {
			payee, _ := kind.Read(ctx, "payee")
			return payee.Balance == 7
		})
	}
}
