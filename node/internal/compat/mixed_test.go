//go:build integration

package compat_test

import (
	"testing"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
)

// Three processes roll from each release to the working tree and back, under load. If the release
// needs MaxFormat for that, they then roll forward again and lift the hold. Nothing is lost, tokens
// rise and held locks survive. The rollback kills the processes, as a failed upgrade might, so the
// release must also recover what the working tree left in its write-ahead log. With default
// settings, the features that came after 0.6.0 run before the rollback.
func TestMixed_UpgradeAndRollback(t *testing.T) {
	rig.Require(t)
	tree := rig.BuildTree(t)
	for _, version := range rig.Releases(t) {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			release := rig.BuildRelease(t, version)
			c := rig.New(t, 3, release, nil)
			var status struct{ Format uint32 }
			c.Status(0, &status)

			load := c.StartLoad()
			load.AwaitProgress()
			if isSince(t, version, firstWithDefaultRollback) {
				load.Roll(c.Stop, tree, nil)
				checkRolledBack := useNewFeatures(t, c)
				load.Roll(c.Kill, release, nil)
				checkRolledBack()
				load.Verify()
				wantEqualHashes(t, c)
				return
			}
			hold := rig.Config{"MaxFormat": status.Format}
			load.Roll(c.Stop, tree, hold)
			load.Roll(c.Kill, release, nil)

			// One node is enough to hold the format, so a single further restart lifts the hold.
			load.Restart(0, c.Stop, tree, hold)
			load.Restart(1, c.Stop, tree, nil)
			load.Restart(2, c.Stop, tree, nil)
			if !usesFormat(c, status.Format) {
				t.Fatal("the format has risen although a node holds it")
			}
			load.Restart(0, c.Stop, tree, nil)
			c.Await("the format rises", func() bool { return usesFormat(c, fsm.Version) })
			load.AwaitProgress()
			load.Restart(1, c.Kill, tree, nil)
			load.Verify()
		})
	}
}

// usesFormat reports whether every node's directory is at that format.
func usesFormat(c *rig.Cluster, format uint32) bool {
	for i := range c.Len() {
		var status struct {
			InUse uint32 `json:"format_in_use"`
		}
		c.Status(i, &status)
		if status.InUse != format {
			return false
		}
	}
	return true
}
