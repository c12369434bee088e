//go:build integration

package compat_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/fence"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

const drillShards = 3

// A drill has the steps that the recovery runbooks share, and what must be true afterwards.
type drill struct {
	t      *testing.T
	binary string
	config rig.Config  // of every node
	ledger fence.Guard // a resource outside the cluster

	keys     []string // acknowledged records that must survive; each value is its key
	oldToken uint64   // the last token that the ledger accepted from the old cluster
}

func newDrill(t *testing.T, binary string) *drill {
	return &drill{t: t, binary: binary, config: rig.Config{"Shards": drillShards}}
}

func (d *drill) status(c *rig.Cluster, i int) (s node.Status) {
	c.Status(i, &s)
	return s
}

// write writes records to all shards through node i.
func (d *drill) write(c *rig.Cluster, i int, prefix string) {
	for k := range 30 {
		key := fmt.Sprint(prefix, "/", k)
		c.Must(i, protocol.Request{Op: "put", Key: key, Value: key})
		d.keys = append(d.keys, key)
	}
}

func (d *drill) bill(c *rig.Cluster, i int, night string) {
	c.Must(i, protocol.Request{Op: "job", Key: night, Value: "billed before"})
}

func (d *drill) writeLedger(token uint64) error { return d.ledger.Check("ledger", token) }

// lockAndWrite writes to the ledger under a lock of the old cluster, which stays held.
func (d *drill) lockAndWrite(c *rig.Cluster, i int) {
	d.oldToken = c.Must(i, protocol.Request{Op: "lock", Key: "ledger"}).Number
	must(d.t, d.writeLedger(d.oldToken))
}

func (d *drill) wantRefused(token uint64) {
	d.t.Helper()
	if err := d.writeLedger(token); !errors.Is(err, fence.ErrStale) {
		d.t.Errorf("write with the old cluster's token %d: got %v, want ErrStale", token, err)
	}
}

func takeBackup(t *testing.T, c *rig.Cluster, i int) []byte {
	path := filepath.Join(t.TempDir(), "backup")
	c.Must(i, protocol.Request{Op: "backup", Value: path})
	file, err := os.ReadFile(path)
	must(t, err)
	return file
}

func (d *drill) loseDisk(c *rig.Cluster, i int) {
	c.Kill(i)
	must(d.t, os.RemoveAll(c.Dir(i)))
}

func (d *drill) start(c *rig.Cluster, i int, extra rig.Config) {
	config := rig.Config{"Bootstrap": 0}
	maps.Copy(config, d.config)
	maps.Copy(config, extra)
	c.Start(i, d.binary, config)
	c.Must(i, protocol.Request{Op: "ready"})
}

// restore inspects the backup, does a dry run, restores it, and starts the first node.
func (d *drill) restore(extra rig.Config, file []byte) *rig.Cluster {
	_, err := node.Inspect(bytes.NewReader(file))
	must(d.t, err)
	c := rig.Stopped(d.t, 3)
	for _, dry := range []bool{true, false} {
		report, err := node.Restore(d.t.Context(), c.Dir(0), []io.ReadSeeker{bytes.NewReader(file)}, &node.RestoreOptions{DryRun: dry})
		if err != nil || len(report.Warnings) > 0 || len(report.Shards) != drillShards {
			d.t.Fatalf("restore with DryRun = %v: got %+v, %v, want all shards and no warning", dry, report, err)
		}
	}
	d.start(c, 0, extra)
	return c
}

// grow starts the other nodes with empty directories. They serve calls at once, but get replicas
// only after two minutes, which only the nightly run waits for.
func (d *drill) grow(c *rig.Cluster) {
	for i := 1; i < c.Len(); i++ {
		d.start(c, i, rig.Config{"Join": []string{c.Addr(0)}})
	}
	if os.Getenv("OARLOCK_NIGHTLY") == "" {
		return
	}
	time.Sleep(2 * time.Minute)
	d.awaitReplicas(c)
}

func (d *drill) awaitReplicas(c *rig.Cluster) {
	for i := range c.Len() {
		c.Await("every node has a replica of every shard", func() bool {
			return !slices.ContainsFunc(d.status(c, i).Shards, func(s node.ShardStatus) bool { return s.Applied == 0 || len(s.Replicas) != 3 })
		})
	}
}

// resumeJobs follows "Resume jobs after a restore", while the service asks for three nights. The
// given nights were billed after the backup.
func (d *drill) resumeJobs(c *rig.Cluster, forgotten ...string) {
	want := map[string]string{"monday": "billed before", "tuesday": "billed before", "wednesday": "billed now"}
	replies := map[string]chan protocol.Reply{}
	for night := range want {
		reply := make(chan protocol.Reply, 1)
		replies[night] = reply
		go func() { reply <- c.Do(1, protocol.Request{Op: "job", Key: night, Value: "billed now"}) }() // stops with the request
	}
	c.Await("the unbilled nights are held", func() bool {
		return c.Must(1, protocol.Request{Op: "held-jobs"}).Number == uint64(1+len(forgotten))
	})
	for _, night := range forgotten {
		c.Must(0, protocol.Request{Op: "complete-job", Key: night, Value: "billed before"})
	}
	c.Must(2, protocol.Request{Op: "resume-jobs"})
	for night, reply := range replies {
		if r := <-reply; r.Value != want[night] {
			d.t.Errorf("%s: got %+v, want %q", night, r, want[night])
		}
	}
}

// wantRecords reads all acknowledged records through node i.
func (d *drill) wantRecords(c *rig.Cluster, i int) {
	for _, key := range d.keys {
		if got := c.Must(i, protocol.Request{Op: "get", Key: key}).Value; got != key {
			d.t.Errorf("record %s: got %q", key, got)
		}
	}
}

// verify checks the records and the ledger's fence.
func (d *drill) verify(c *rig.Cluster) {
	d.wantRecords(c, 2)
	must(d.t, d.writeLedger(c.Must(1, protocol.Request{Op: "lock", Key: "ledger"}).Number))
	d.wantRefused(d.oldToken)
}
