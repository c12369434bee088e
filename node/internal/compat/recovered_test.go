//go:build integration

package compat_test

import (
	"context"
	"errors"
	"path"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// recoverOnNode0 loses the disks of nodes 1 and 2, recovers all shards on node 0, and replaces the
// lost nodes. The cluster must have started with d.config.
func (d *drill) recoverOnNode0(c *rig.Cluster) {
	d.loseDisk(c, 1)
	d.write(c, 0, "before") // Node 0 is now part of every quorum, so it has all acknowledged writes.
	d.bill(c, 0, "monday")
	d.lockAndWrite(c, 0)
	c.Must(0, protocol.Request{Op: "unlock", Key: "ledger", Token: d.oldToken})
	d.loseDisk(c, 2)

	shards := len(d.status(c, 0).Shards)
	plan := await(d.t, c, 0, "plan-recovery", "", func(p node.RecoveryPlan) bool { return len(p.Shards) == shards })
	c.Must(0, protocol.Request{Op: "recover", Value: plan.Confirmation})
	d.start(c, 1, nil)
	d.start(c, 2, nil)
	d.awaitReplicas(c)
	d.write(c, 0, "after")
}

// With OARLOCK_GOLDEN, three processes of the newest release are killed after a recovery, while
// jobs are still held.
func TestWriteGoldenRecoveredCluster(t *testing.T) {
	skipUnlessWritingGolden(t)
	d := newDrill(t, rig.BuildRelease(t))
	d.config["Shards"] = goldenShards
	c := rig.New(t, goldenNodes, d.binary, d.config)
	c.Must(0, protocol.Request{Op: "job", Key: doneJob, Value: "result"})
	d.recoverOnNode0(c)
	acked := acknowledged{Records: map[string]write{}, Base: c.Must(0, protocol.Request{Op: "base", Key: runningJob}).Number}
	for _, key := range d.keys {
		acked.Records[key] = write{key, c.Must(0, protocol.Request{Op: "get", Key: key}).Number}
	}
	writeGolden(t, "recovered.zip", killAndArchive(t, c, acked))
}

// Shards that a release has recovered keep their records, their base, and the hold on their jobs.
func TestGolden_RecoveredShards(t *testing.T) {
	for _, file := range goldenFiles(t, "recovered.zip") {
		t.Run(path.Base(path.Dir(file)), func(t *testing.T) {
			z, acked := readArchive(t, file)
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(acked.Killed))
				n := openGolden(t, z).Node(0)
				checkRecords(t, n, acked)
				shard := n.Shard(runningJob)
				if base, err := shard.Base(t.Context()); base == 0 || uint64(base) != acked.Base {
					t.Errorf("base: got %d, %v, want %d", base, err, acked.Base)
				}
				var token node.Token
				runJob := func() error {
					ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
					defer cancel()
					_, err := shard.RunOnce(ctx, runningJob, nil, func(_ context.Context, r *node.Run) ([]byte, error) {
						token = r.Token()
						return nil, nil
					})
					return err
				}
				if err := runJob(); !errors.Is(err, context.DeadlineExceeded) || token != 0 {
					t.Errorf("a job during the hold: got token %d, %v, want a wait until the deadline", token, err)
				}
				must(t, n.ResumeJobs(t.Context()))
				if err := runJob(); err != nil || uint64(token) <= acked.Base {
					t.Errorf("a job after the hold: got token %d, %v, want a token above %d", token, err, acked.Base)
				}
			})
		})
	}
}

// A cluster with recovered shards can be upgraded and rolled back while its jobs are held.
func TestMixed_RecoveredShards(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	release, tree := rig.BuildRelease(t), rig.BuildTree(t)
	t.Run("ReleaseToTree", func(t *testing.T) { recoverAndRoll(t, release, tree) })
	t.Run("TreeToRelease", func(t *testing.T) { recoverAndRoll(t, tree, release) })
}

func recoverAndRoll(t *testing.T, from, to string) {
	t.Parallel()
	d := newDrill(t, from)
	c := rig.New(t, 3, from, d.config)
	d.recoverOnNode0(c)
	d.binary = to
	for i := range c.Len() {
		c.Stop(i)
		d.start(c, i, nil)
	}
	d.resumeJobs(c, "tuesday")
	d.verify(c)
}
