//go:build integration

package compat_test

import (
	"path"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// The least timeouts in the log of a slow golden cluster. Both are far above their defaults.
const (
	raisedLease = 3200 * time.Millisecond
	raisedTTL   = 20 * time.Second
)

// With OARLOCK_GOLDEN, three processes of the newest release raise their timeouts because of slow
// disks, and are killed while a lock is held.
func TestWriteGoldenSlowCluster(t *testing.T) {
	skipUnlessWritingGolden(t)
	c := rig.New(t, goldenNodes, rig.BuildRelease(t, "slow"), rig.Config{"Shards": goldenShards, "SessionTTL": 0})
	put := protocol.Request{Op: "put", Key: changedKey, Value: "slow"}
	for i := range c.Len() {
		c.Await("the timeouts have risen", func() bool {
			c.Do(i, put) // causes the syncs that the nodes measure
			var status struct{ Failover node.Failover }
			c.Status(i, &status)
			return status.Failover.OwnerLease >= raisedLease
		})
	}
	acked := acknowledged{Records: map[string]write{}}
	// From format 5 on, these disks hardly raise the default TTL, so the lock asks for its own.
	acked.LockToken = c.Must(1, protocol.Request{Op: "lock", Key: heldLock, TTL: raisedTTL}).Number
	for began := time.Now(); time.Since(began) < raisedTTL; { // until claims and renewals have logged the timeouts
		acked.Records[put.Key] = write{put.Value, c.Must(0, put).Number}
	}
	c.Must(1, protocol.Request{Op: "check", Key: heldLock, Token: acked.LockToken})
	writeGolden(t, "slow.zip", killAndArchive(t, c, acked))
}

// Nodes with the default timeouts wait out the longer lease and TTL that a release has logged.
func TestGolden_RaisedTimeouts(t *testing.T) {
	for _, file := range goldenFiles(t, "slow.zip") {
		t.Run(path.Base(path.Dir(file)), func(t *testing.T) {
			z, acked := readArchive(t, file)
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(acked.Killed))
				n := openGolden(t, z).Node(0)
				r, err := n.Shard(changedKey).Get(t.Context(), changedKey)
				must(t, err)
				if got, want := (write{string(r.Value), uint64(r.Mod)}), acked.Records[changedKey]; got != want {
					t.Errorf("record: got %v, want %v", got, want)
				}
				if took := time.Since(acked.Killed); took < raisedLease {
					t.Errorf("got a new owner after %v, want a wait of at least %v", took, raisedLease)
				}
				l, err := n.Shard(heldLock).Lock(t.Context(), heldLock, &node.LockOptions{Wait: 2 * time.Minute})
				must(t, err)
				if took := time.Since(acked.Killed); took < raisedTTL {
					t.Errorf("got the lock after %v, want a wait of at least %v", took, raisedTTL)
				}
				if uint64(l.Token()) <= acked.LockToken {
					t.Errorf("lock: got token %d after %d", l.Token(), acked.LockToken)
				}
			})
		})
	}
}
