//go:build integration

package compat_test

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
)

// A node begins to rebuild itself among peers of a release, and is rolled back in the middle of the move of the old
// files. The release completes the move, and the working tree then runs in the rebuilt directory.
func TestMixed_InterruptedRebuild(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	const damaged = 2
	tree, release := rig.BuildTree(t), rig.BuildRelease(t)
	config := rig.Config{"ReplaceAfter": 10 * time.Second}
	c := rig.New(t, 3, release, config)
	load := c.StartLoad()
	load.AwaitProgress()
	c.Stop(damaged)
	dir := c.Dir(damaged)
	former := storedState(t, os.DirFS(dir), ".").ID
	aside := filepath.Join(dir, "aside-"+former)
	must(t, os.Truncate(filepath.Join(dir, datadir.IdentityFile), 10))
	own := node.Config{Name: "node-2", Dir: dir, Bind: "127.0.0.1:0", Join: []string{c.Addr(0), c.Addr(1)}, Logger: hclog.NewNullLogger()}
	interruptMove(t, own)

	c.Start(damaged, release, config)
	client, err := node.Open(t.Context(), node.Config{Name: "client", NoReplicas: true, Bind: own.Bind, Join: own.Join, Logger: own.Logger})
	must(t, err)
	defer client.Close()
	isWhole := func() bool {
		h, err := client.Health(t.Context())
		return err == nil && h.FailureTolerance == 1
	}
	c.Await("the cluster is whole", isWhole)
	if id := storedState(t, os.DirFS(dir), ".").ID; id == former {
		t.Errorf("got the old ID %s, want a new ID", id)
	}

	c.Stop(damaged)
	c.Start(damaged, tree, config)
	c.AwaitReady()
	c.Await("the cluster is whole after the upgrade", isWhole)
	load.AwaitProgress()
	load.Verify()
	if info, err := node.Salvage(t.Context(), aside, io.Discard); err != nil || len(info.Missing) > 0 {
		t.Errorf("salvage: got %+v and %v, want all shards", info, err)
	}
}

// interruptMove begins a rebuild, which ends after dragonboat's files have moved and before the database moves.
func interruptMove(t *testing.T, c node.Config) {
	t.Helper()
	e, err := env.System()
	must(t, err)
	e.FS = errorfs.Wrap(e.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpRename && filepath.Base(op.Path) == datadir.StateDir {
			return syscall.EIO
		}
		return nil
	}))
	// A node closes its clock, so each attempt within Open needs a clock that survives that.
	defer e.Clock.Close()
	e.Clock = keptClock{e.Clock}
	if _, err := node.Open(env.With(t.Context(), e), c); err == nil || !strings.Contains(err.Error(), "set the damaged files aside") {
		t.Fatalf("got %v, want a failed move", err)
	}
}

type keptClock struct{ env.Clock }

func (keptClock) Close() error { return nil }
