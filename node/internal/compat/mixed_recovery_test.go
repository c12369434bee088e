//go:build integration

package compat_test

import (
	"bytes"
	"fmt"
	"os"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// Each drill follows its runbook in docs/runbooks.md with real processes. Afterwards the data is
// there, a fenced resource accepts only the new cluster's tokens, and no night is billed twice.
func TestMixed_RecoveryDrills(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	tree := rig.BuildTree(t)
	for name, run := range map[string]func(*drill){
		"YesterdaysBackupWhileOldNodesRun": drillOldNodesRun,
		"TwoOfThreeDisksLost":              drillLostQuorum,
		"AllDisksLost":                     drillAllDisksLost,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(newDrill(t, tree))
		})
	}
}

// drillOldNodesRun follows "Restore from a backup", except that two old nodes cannot be stopped.
// They keep their quorum, and the restored node takes the third node's name and address.
func drillOldNodesRun(d *drill) {
	old := rig.New(d.t, 3, d.binary, d.config)
	d.write(old, 1, "kept")
	d.bill(old, 1, "monday")
	file := takeBackup(d.t, old, 2)
	d.bill(old, 1, "tuesday")
	old.Must(1, protocol.Request{Op: "put", Key: "lost", Value: "after the backup"})
	d.lockAndWrite(old, 1)
	addr := old.Addr(0)
	old.Kill(0)

	c := d.restore(rig.Config{"Bind": addr}, file)
	c.Await("an old node has contacted the restored node", func() bool {
		log, _ := os.ReadFile(c.Dir(0) + ".log")
		return bytes.Contains(log, []byte("unexpected node")) || len(d.status(c, 0).Foreign) > 0
	})
	// An old node that is told to join the new cluster stays in its own.
	old.Kill(2)
	old.Start(2, d.binary, rig.Config{"Shards": drillShards, "Join": []string{c.Addr(0), old.Addr(1)}})
	c.Await("the restored node reports the old nodes", func() bool { return len(d.status(c, 0).Foreign) > 0 })
	d.grow(c)
	d.resumeJobs(c, "tuesday")
	d.verify(c)

	// The old cluster still grants locks and accepts writes, but to no effect.
	old.Must(1, protocol.Request{Op: "put", Key: "lost", Value: "after the restore"})
	d.wantRefused(old.Must(1, protocol.Request{Op: "lock", Key: "another"}).Number)
	if r := c.Do(0, protocol.Request{Op: "get", Key: "lost"}); r.Kind != protocol.Failed {
		d.t.Errorf("a record of the old cluster: got %+v, want it to be absent", r)
	}
	if got, not := d.status(old, 2).Cluster, d.status(c, 0).Cluster; got == not {
		d.t.Errorf("an old node joined the restored cluster %s", got)
	}
}

// drillLostQuorum follows "Recover from a lost quorum", for a cluster of the previous release. The
// first lost disk makes the survivor part of every quorum, so no acknowledged write may be missing.
func drillLostQuorum(d *drill) {
	old := rig.New(d.t, 3, rig.BuildRelease(d.t), d.config)
	d.write(old, 0, "early")
	d.loseDisk(old, 0)
	d.write(old, 1, "late")
	d.lockAndWrite(old, 1)
	d.bill(old, 1, "monday")
	d.bill(old, 1, "tuesday")
	d.loseDisk(old, 1)
	old.Kill(2)

	var file bytes.Buffer
	info, err := node.Salvage(d.t.Context(), old.Dir(2), &file)
	if err != nil || len(info.Warnings)+len(info.Missing) > 0 {
		d.t.Fatalf("salvage: got %+v, %v, want every shard and no warning", info, err)
	}
	c := d.restore(nil, file.Bytes())
	d.grow(c)
	d.resumeJobs(c)
	d.verify(c)
}

// drillAllDisksLost follows "Restore from a backup", for an encrypted and named cluster that gets a
// new secret and name.
func drillAllDisksLost(d *drill) {
	secure := func(generation int) {
		d.config["Secret"], d.config["ClusterName"] = node.GenerateSecret(), fmt.Sprint("billing-", generation)
	}
	secure(1)
	old := rig.New(d.t, 3, d.binary, d.config)
	d.write(old, 0, "kept")
	d.bill(old, 0, "monday")
	file := takeBackup(d.t, old, 1)
	d.bill(old, 0, "tuesday")
	d.lockAndWrite(old, 2)
	for i := range old.Len() {
		d.loseDisk(old, i)
	}

	secure(2)
	c := d.restore(nil, file)
	d.grow(c)
	d.resumeJobs(c, "tuesday")
	d.verify(c)
}
