//go:build integration

package compat_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

const (
	tooOldRelease = "0.5.0" // the last release below format 6
	tooOldFormat  = 5
	commandDir    = "node/cmd/oarlock"

	// The errors name the way to upgrade.
	upgradeTheCluster = "upgrade the cluster to release 0.10.0 first"
	upgradeTheCaller  = "run the newer binary"
)

// A node or a guest of the working tree stops beside a cluster that is too old, and names the way to upgrade.
// The old release then runs on that node's directory again.
func TestMixed_TooOldCluster(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	old, tree := rig.BuildCommand(t, rig.Checkout(t, tooOldRelease), rig.WorkerDir), rig.BuildTree(t)
	d := newDrill(t, old)
	c := rig.New(t, 3, old, d.config)
	d.write(c, 2, "before")

	c.Stop(2)
	c.Start(2, tree, d.config)
	awaitFailure(c, 2, upgradeTheCluster)
	c.Kill(2)
	d.write(c, 0, "meanwhile")
	wantGuestRefused(t, rig.BuildCommand(t, rig.Tree(t), commandDir), c.Addr(0), upgradeTheCluster)

	c.Start(2, old, d.config)
	c.AwaitReady()
	c.Kill(0) // From now on, every quorum needs node 2.
	d.write(c, 2, "after")
	d.wantRecords(c, 2)
	for i := 1; i < c.Len(); i++ {
		if got := d.status(c, i).FormatInUse; got != tooOldFormat {
			t.Errorf("node %d: got format %d, want %d", i, got, tooOldFormat)
		}
	}
}

// After an old cluster has been stopped and upgraded, it refuses old clients and guests, which report the
// cause. Guests of the previous release and of the working tree work.
func TestMixed_TooOldCallers(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	const server, running, joining = 0, 1, 2
	source := rig.Checkout(t, tooOldRelease)
	old, tree := rig.BuildCommand(t, source, rig.WorkerDir), rig.BuildTree(t)
	client := rig.Config{"NoReplicas": true, "Dir": "", "Bootstrap": 0, "Shards": 0}
	d, c := newDrill(t, old), rig.Stopped(t, 3)
	c.Start(server, old, rig.Config{"Bootstrap": 1, "Shards": drillShards})
	c.Start(running, old, client)
	c.Must(running, protocol.Request{Op: "ready"})
	d.write(c, server, "before")

	c.Stop(server)
	c.Start(server, tree, rig.Config{"Bootstrap": 0, "Shards": 0, "Bind": c.Addr(server)})
	d.wantRecords(c, server)

	for _, op := range []string{"put", "lock"} {
		if r := c.Do(running, protocol.Request{Op: op, Key: "refused"}); !strings.Contains(r.Err, upgradeTheCaller) {
			t.Errorf("%s through a client that has kept running: got %+v, want %q", op, r, upgradeTheCaller)
		}
	}
	if r := c.Do(server, protocol.Request{Op: "get", Key: "refused"}); !strings.Contains(r.Err, node.ErrNotFound.Error()) {
		t.Errorf("the refused record: got %+v, want none", r)
	}
	c.Await("the server logs the refusal", func() bool {
		log, _ := os.ReadFile(c.Dir(server) + ".log")
		return strings.Contains(string(log), fmt.Sprint("upgrade that node: peer=node-", running))
	})
	c.Kill(running)

	client["Join"] = []string{c.Addr(server)}
	c.Start(joining, old, client)
	awaitFailure(c, joining, upgradeTheCaller)

	wantGuestRefused(t, rig.BuildCommand(t, source, commandDir), c.Addr(server), upgradeTheCaller)
	for _, source := range []string{rig.Checkout(t, rig.Previous(t)), rig.Tree(t)} {
		if out, err := runGuest(t, rig.BuildCommand(t, source, commandDir), c.Addr(server)); err != nil || !strings.Contains(out, guestRan) {
			t.Errorf("the guest of %s: got %q, %v, want its command to run", source, out, err)
		}
	}
}

// awaitFailure waits until node i has stopped with an error that contains the text.
func awaitFailure(c *rig.Cluster, i int, text string) {
	c.Await(fmt.Sprintf("node %d fails with %q", i, text), func() bool {
		return strings.Contains(c.Do(i, protocol.Request{Op: "ready"}).Err, text)
	})
}

const guestRan = "the guest's command ran"

// runGuest prints guestRan under "oarlock lock".
func runGuest(t *testing.T, binary, addr string) (string, error) {
	out, err := exec.CommandContext(t.Context(), binary, "lock", "--join", addr, "guest", "--", "echo", guestRan).CombinedOutput()
	return string(out), err
}

func wantGuestRefused(t *testing.T, binary, addr, text string) {
	t.Helper()
	out, err := runGuest(t, binary, addr)
	if !errors.As(err, new(*exec.ExitError)) || !strings.Contains(out, text) || strings.Contains(out, guestRan) {
		t.Errorf("guest: got %q, %v, want a failure with %q before its command runs", out, err, text)
	}
}
