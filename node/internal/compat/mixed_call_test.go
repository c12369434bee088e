//go:build integration

package compat_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
)

// A call to an owner that runs 0.2.0 waits until its deadline, and then is not done and says why.
func TestMixed_Call(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	c := rig.New(t, 1, rig.BuildRelease(t, "0.2.0"), nil)
	n, err := node.Open(t.Context(), node.Config{
		Name: "caller", Dir: t.TempDir(), Bind: "127.0.0.1:0", Join: []string{c.Addr(0)}, NoReplicas: true, Logger: hclog.NewNullLogger(),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if err := n.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	_, err = call.Method[int, int]{Name: "m"}.Call(ctx, n, "k", 0)
	if !errors.Is(err, errors.ErrUnsupported) || !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, node.ErrUnknown) {
		t.Errorf("got %v", err)
	}
}
