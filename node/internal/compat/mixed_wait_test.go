//go:build integration

package compat_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/internal/compat/worker/tenants"
)

// failTasksOnOneNode runs tasks that fail on node 2, until that node is unfit and the history has the moves.
// The returned function checks that the tasks continue after a rollback.
func failTasksOnOneNode(t *testing.T, c *rig.Cluster) (checkRolledBack func()) {
	const broken = 2 // The last node to be rolled back stays unfit beside the older release.
	sets := []string{tenants.PerKey}
	runTasks(c, 0, sets)
	runTasks(c, 1, sets)
	c.Must(broken, protocol.Request{Op: "fail-tasks", Key: tenants.PerKey})
	before := putTasks(t, c, 0, sets, "upgraded")
	await(t, c, 0, "status", "", func(s node.Status) bool {
		return slices.ContainsFunc(s.Members, func(m node.Member) bool { return m.Unfit == node.UnfitWork })
	})
	leftBrokenNode := func(x admin.HolderChange) bool { return x.From == fmt.Sprint("node-", broken) }
	c.Await("the history shows a task that has left the unfit node", func() bool {
		for key := range before {
			h := await(t, c, 0, "admin", "GET why?set="+tenants.PerKey+"&key="+key, func(h admin.KeyHistory) bool { return h.Incomplete == "" })
			if slices.ContainsFunc(h.Changes, leftBrokenNode) && h.LastError != nil {
				return true
			}
		}
		return false
	})
	return func() {
		for key, got := range writeTasks(t, c, sets) {
			if got.Token <= before[key].Token {
				t.Errorf("task %s: got %+v after %+v, want a larger token", key, got, before[key])
			}
		}
	}
}

// A cluster with tokens from the clock rolls from a release to a binary with a newer format and back,
// under load. A start of the release that no other node has seen begins the wait again.
func TestMixed_RollbackDuringTheWait(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	next, old := rig.BuildTree(t, "nextformat"), rig.BuildRelease(t)
	c := rig.New(t, 3, next, rig.Config{"TokensFromClock": true, "MaxFormat": 6}) // A new cluster would start at the next format.
	startAll := func(binary string) {
		for i := range c.Len() {
			c.Start(i, binary, nil)
		}
		c.AwaitReady()
	}
	killAll := func() {
		for i := range c.Len() {
			c.Kill(i)
		}
	}
	awaitElapsed := func(least time.Duration) {
		await(t, c, 0, "admin", "GET status", func(s admin.Status) bool {
			return s.Upgrade != nil && s.Upgrade.Remaining.Duration() <= 72*time.Hour-least
		})
	}

	awaitElapsed(8 * time.Second)
	killAll()
	c.Start(1, old, nil)
	c.Kill(1)
	restarted := time.Now()
	startAll(next)
	s := await(t, c, 0, "admin", "GET status", func(s admin.Status) bool { return s.Upgrade != nil && len(s.Upgrade.Obstacles) == 0 })
	if least := 72*time.Hour - time.Since(restarted); s.Upgrade.Remaining.Duration() < least {
		t.Fatalf("after a start of the release: got %+v, want at least %v", s.Upgrade, least)
	}

	killAll()
	startAll(old)
	load := c.StartLoad()
	load.Restart(0, c.Stop, next, nil)
	if r := c.Do(0, protocol.Request{Op: "admin", Key: "POST finish-upgrade"}); !strings.Contains(r.Err, "runs an older binary") {
		t.Fatalf("finish beside the release: got %+v, want a refusal", r)
	}
	load.Restart(1, c.Stop, next, nil)
	load.Restart(2, c.Stop, next, nil)
	awaitElapsed(2 * time.Second)
	for i := range c.Len() {
		load.Restart(i, c.Kill, old, nil)
	}
	load.Verify()
	if token := node.Token(c.Must(0, protocol.Request{Op: "lock", Key: "last"}).Number); token.Era() == 0 {
		t.Errorf("got the token %d, want one from the clock", token)
	}
}
