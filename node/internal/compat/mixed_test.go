package compat_test

import (
	"testing"

	"github.com/oarlock/oarlock/node/internal/compat/rig"
)

// Three processes roll from each release to the working tree and back, under load. Nothing is
// lost, tokens rise and held locks survive. The rollback kills the processes, as a failed upgrade
// might, so the release must also recover what the working tree left in its write-ahead log.
func TestMixed_UpgradeAndRollback(t *testing.T) {
	rig.Require(t)
	tree := rig.BuildTree(t)
	for _, version := range rig.Releases(t) {
		t.Run(version, func(t *testing.T) {
			release := rig.BuildRelease(t, version)
			c := rig.New(t, 3, release, nil)
			var status struct{ Format uint32 }
			c.Status(0, &status)

			load := c.StartLoad()
			load.AwaitProgress()
			load.Roll(c.Stop, tree, rig.Config{"MaxFormat": status.Format})
			load.Roll(c.Kill, release, nil)
			load.Verify()
		})
	}
}
