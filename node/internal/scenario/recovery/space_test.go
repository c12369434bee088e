//go:build integration

package recovery_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// fill writes 12 MiB to shard 1 that cannot be compressed.
func (c *outage) fill() {
	value := make([]byte, 256<<10)
	for k := range 48 {
		_, _ = rand.Read(value) // It cannot fail.
		harness.MustPut(c.t, c.shard(), fmt.Sprint(k), string(value))
	}
}

func (c *outage) leaveFree(i int, mib uint64) { c.Disk(i).SetCapacity(c.Disk(i).Used() + mib<<20) }

// wantNoSpace checks that a plan and an earlier plan's confirmation are refused without any change.
func (c *outage) wantNoSpace(confirmation string, o *node.RecoveryOptions) {
	c.t.Helper()
	_, planned := c.node().PlanRecovery(c.t.Context(), o)
	for _, err := range []error{c.node().Recover(c.t.Context(), confirmation, o), planned} {
		if !errors.Is(err, node.ErrNoSpace) || errors.Is(err, node.ErrUnknown) {
			c.t.Fatalf("got %v, want a refusal for lack of space", err)
		}
	}
	c.t.Log(planned)
}

// A copy on a disk without room is refused, until another node can take the shard.
func TestRecover_CopyNeedsRoom(t *testing.T) {
	run(t, 3, nil, func(t *testing.T, c *outage) {
		c.fill()
		c.writeTail("tail")
		c.kill(c.pair...)
		confirmation := c.plan(nil).Confirmation
		c.leaveFree(c.survivor, 6)
		c.wantNoSpace(confirmation, nil)

		added := c.Node(c.addVia(c.survivor))
		time.Sleep(5 * time.Second)
		if got := c.plan(nil).Shards[1]; got.Node.ID != added.ID() || got.From != "copy" {
			t.Errorf("got %+v, want the copy to continue on the new node", got)
		}
		c.must(c.node().Recover(t.Context(), confirmation, nil))
		time.Sleep(15 * time.Second)
		c.must(c.node().Err())
		c.Disk(c.survivor).Heal()
		time.Sleep(3 * time.Second)
		c.wantRecord("tail")
	})
}

// A backup is refused by a node without room. A disk that fills up later fails the call, but not the node.
func TestRecover_BackupNeedsRoom(t *testing.T) {
	run(t, 5, nil, func(t *testing.T, c *outage) {
		c.fill()
		o := &node.RecoveryOptions{Backup: c.backup()}
		c.kill(c.Replicas(1)...)
		c.survivor = c.others[0]
		confirmation := c.plan(o).Confirmation
		c.leaveFree(c.survivor, 6)
		c.wantNoSpace(confirmation, o)

		c.Disk(c.survivor).Heal()
		shrinking := &node.RecoveryOptions{Backup: onImport{o.Backup, func() { c.leaveFree(c.survivor, 6) }}}
		err := c.node().Recover(t.Context(), confirmation, shrinking)
		if failed := c.node().Err(); failed != nil || !errors.Is(err, node.ErrNoSpace) {
			t.Fatalf("got %v and the node's error %v, want ErrNoSpace from a running node", err, failed)
		}
		c.must(c.Node(c.others[1]).Recover(t.Context(), confirmation, o))
		c.Disk(c.survivor).Heal()
		c.wantRecord("k")
	})
}

// A node that returns while a copy is being sent is not expelled.
func TestRecover_RefusesAfterSlowTransfer(t *testing.T) {
	run(t, 3, nil, func(t *testing.T, c *outage) {
		c.kill(c.pair...)
		added := c.addVia(c.survivor)
		c.Disk(c.survivor).Low(true)
		time.Sleep(5 * time.Second)
		confirmation := c.plan(nil).Confirmation
		c.Disk(added).Slow(2 * time.Second)
		result := make(chan error, 1)
		c.background(func(ctx context.Context) { result <- c.node().Recover(ctx, confirmation, nil) })
		time.Sleep(3 * time.Second)
		c.Restart(c.pair[0])
		time.Sleep(time.Second)
		c.Disk(added).Heal()
		if err := <-result; !errors.Is(err, node.ErrConflict) || errors.Is(err, node.ErrUnknown) {
			t.Errorf("got %v, want a refusal because a node has returned", err)
		}
	})
}

// The admin API refuses a backup that would fill the disk before it stores any part.
func TestRecover_UploadNeedsRoom(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, c *outage) {
		huge := io.NewSectionReader(strings.NewReader(""), 0, 1<<60)
		_, err := c.adminClient().PlanRecovery(t.Context(), &node.RecoveryOptions{Backup: huge})
		harness.WantErr(t, "a backup of an exabyte", err, node.ErrNoSpace)
	})
}

// onImport is a backup that calls a function when a reader goes to a shard's section.
type onImport struct {
	io.ReadSeeker
	call func()
}

func (f onImport) Seek(offset int64, whence int) (int64, error) {
	if offset > 0 {
		f.call()
	}
	return f.ReadSeeker.Seek(offset, whence)
}
