//go:build integration

package compat_test

import (
	"testing"

	"github.com/oarlock/oarlock/node/internal/compat/rig"
)

// Three processes roll from the previous release to the working tree and back, under load. Nothing is
// lost, tokens rise and held locks survive. The rollback kills the processes, as a failed upgrade
// might, so the release must also recover what the working tree left in its write-ahead log.
func TestMixed_UpgradeAndRollback(t *testing.T) {
	rig.Require(t)
	release, tree := rig.BuildRelease(t), rig.BuildTree(t)
	c := rig.New(t, 3, release, nil)
	load := c.StartLoad()
	load.AwaitProgress()
	load.Roll(c.Stop, tree, nil)
	checkRolledBack := failTasksOnOneNode(t, c)
	load.Roll(c.Kill, release, nil)
	checkRolledBack()
	load.Verify()
	wantEqualHashes(t, c)
}
