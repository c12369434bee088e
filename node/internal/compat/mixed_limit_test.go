//go:build integration

package compat_test

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/limit"
)

// An owner that runs 0.2.0 counts as no owner. Once upgraded it serves buckets, although its program
// does not import package limit.
func TestMixed_Limit(t *testing.T) {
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
	rate := limit.Rate{Count: 1, Per: time.Hour}
	plain, _ := limit.New(n, "api", rate, nil)
	fallback, _ := limit.New(n, "api", rate, &limit.Options{Fallback: rate})
	c.Await("the error names the old owner", func() bool {
		_, err := plain.Allow(t.Context(), "acme", 1)
		if !errors.Is(err, node.ErrNoQuorum) {
			t.Fatalf("got %v, want ErrNoQuorum", err)
		}
		return errors.Is(err, errors.ErrUnsupported)
	})
	if r, err := fallback.Allow(t.Context(), "acme", 1); !r.Allowed || !r.Fallback {
		t.Errorf("got %+v, %v, want a token from the fallback", r, err)
	}
	upgraded := rig.BuildTree(t)
	c.Stop(0)
	c.Start(0, upgraded, nil)
	c.Await("the upgraded owner serves", func() bool {
		r, _ := plain.Allow(t.Context(), "acme", 0)
		return r.Remaining == 1
	})
}
