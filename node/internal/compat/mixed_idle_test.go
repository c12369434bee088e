//go:build integration

package compat_test

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
)

// Beside release 0.2.0, an idle client cannot merge its polls, and still gets notices.
func TestMixed_IdleClient(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	c := rig.New(t, 1, rig.BuildRelease(t, "0.2.0"), nil)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	n, err := node.Open(ctx, node.Config{
		Name: "client", Bind: "127.0.0.1:0", Join: []string{c.Addr(0)}, NoReplicas: true, SessionTTL: time.Minute, Logger: hclog.NewNullLogger(),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	s := n.Shard("k")
	lock, err := s.Lock(ctx, "l", nil)
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(base.LongPoll + time.Second) // The first poll returns nothing, and the next is parked.
	if err := s.RequestRevoke(ctx, "l"); err != nil {
		t.Fatal(err)
	}
	select {
	case <-lock.Revoked():
	case <-ctx.Done():
		t.Error("the notice did not arrive")
	}
}
