//go:build integration && unix

package compat_test

import (
	"fmt"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// During a rollback, the remaining processes of the working tree keep their defaults: a shutdown waits for
// a lock in use, and a paused owner writes nothing after a process of the release has replaced it.
func TestMixed_HoldsDuringRollback(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	release, tree := rig.BuildRelease(t), rig.BuildTree(t)
	config := rig.Config{"Shards": 1, "DrainTimeout": 40 * time.Second} // longer than a slow machine needs
	c := rig.New(t, 3, tree, config)
	rollBack := func(i, rival int) {
		stopDuringLock(t, c, i, rival)
		c.Start(i, release, config)
		c.AwaitReady()
	}
	rollBack(0, 1)
	rollBack(1, 0)
	pauseOwner(t, c, 2, 0)
	rollBack(2, 0)
	if got := c.Must(2, protocol.Request{Op: "get", Key: "report"}).Value; got != "successor" {
		t.Errorf("the record after the rollback: got %q, want that of the successor", got)
	}
}

// stopDuringLock stops node i while it works under a lock. The rival gets the lock only after the work.
func stopDuringLock(t *testing.T, c *rig.Cluster, i, rival int) {
	key := fmt.Sprint("in use on ", i)
	token := c.Must(i, protocol.Request{Op: "lock", Key: key}).Number
	var shutdown sync.WaitGroup
	defer shutdown.Wait()
	shutdown.Go(func() { // stops with the node
		if r := c.Do(i, protocol.Request{Op: "shutdown"}); r.Kind != "" {
			t.Errorf("shut down node %d: %s", i, r.Err)
		}
	})
	c.Must(i, protocol.Request{Op: "await-done", Key: key, Token: token})
	if r := c.Do(rival, protocol.Request{Op: "lock", Key: key, Wait: time.Second}); r.Kind != protocol.Held {
		t.Fatalf("node %d tried the lock during the shutdown of node %d: got %+v, want ErrHeld", rival, i, r)
	}
	c.Must(i, protocol.Request{Op: "check", Key: key, Token: token})
	c.Must(i, protocol.Request{Op: "unlock", Key: key, Token: token})
	shutdown.Wait()
	c.Kill(i)
	next := c.Must(rival, protocol.Request{Op: "lock", Key: key}).Number
	c.Must(rival, protocol.Request{Op: "unlock", Key: key, Token: next})
}

// pauseOwner lets node i own the only shard, and pauses that node until the successor has written.
func pauseOwner(t *testing.T, c *rig.Cluster, i, successor int) {
	ownAndWrite := func(i int, value string) {
		c.Must(i, protocol.Request{Op: "own"})
		c.Await(fmt.Sprintf("node %d owns the shard", i), func() bool { return c.Do(i, protocol.Request{Op: "owned"}).Kind == "" })
		c.Must(i, protocol.Request{Op: "put-as-owner", Key: "report", Value: value})
	}
	ownAndWrite(i, "first owner")
	c.Signal(i, syscall.SIGSTOP)
	ownAndWrite(successor, "successor")
	c.Signal(i, syscall.SIGCONT)
	if r := c.Do(i, protocol.Request{Op: "put-as-owner", Key: "report", Value: "stale"}); r.Kind != protocol.Lost {
		t.Errorf("the write of the paused owner: got %+v, want ErrFenced", r)
	}
}
