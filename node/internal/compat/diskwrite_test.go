//go:build integration

package compat_test

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// What a golden cluster holds. Every release's archive must agree with these values.
const (
	goldenNodes  = 3
	goldenShards = 2
	goldenTTL    = time.Minute // of the sessions and of the expiring record

	changedKey   = "changed"
	deletedKey   = "deleted"
	expiringKey  = "expiring"
	ephemeralKey = "ephemeral"
	heldLock     = "held"
	doneJob      = "done"
	runningJob   = "running"
)

// acknowledged is what the golden cluster told its client before it was killed.
type acknowledged struct {
	Records   map[string]write // the last write of each lasting key
	Changes   []write          // of changedKey, oldest first
	LockToken uint64           // of heldLock, which node-1 holds
	JobToken  uint64           // of runningJob, which node-2 runs
	Base      uint64           // of the shard of runningJob, after a recovery
	FormerID  string           // of node-2, after a rebuild

	Packages *packageState   // nil for release 0.1.0
	Entities entityState     // nil before release 0.3.0
	Messages waitingMessages // nil before release 0.4.0
	Tasks    taskStarts      // nil before release 0.5.0
	Paused   pausedTasks     // nil before release 0.6.0
	Moves    shardMoves      // nil before release 0.7.0
	Verified time.Time       // zero before release 0.8.0
	Loop     *pausedLoop     // nil before release 0.11.0
	Killed   time.Time       // zero for release 0.1.0
}

type write struct {
	Value    string
	Revision uint64
}

// With OARLOCK_GOLDEN, three processes of the newest release fill their directories and are
// killed. The archive has the directories as the processes left them, and the backup has the same
// contents.
func TestWriteGoldenCluster(t *testing.T) {
	skipUnlessWritingGolden(t)
	binary := rig.BuildRelease(t, "snapshots")
	config := rig.Config{"Shards": goldenShards, "SessionTTL": goldenTTL, "Release": "v1"}
	c := rig.New(t, goldenNodes, binary, config)
	acked := acknowledged{Records: map[string]write{}}
	put := func(key, value string) write {
		r := c.Must(len(acked.Records)%goldenNodes, protocol.Request{Op: "put", Key: key, Value: value})
		acked.Records[key] = write{value, r.Number}
		return acked.Records[key]
	}
	fill := func(records int) {
		for range records {
			put(fmt.Sprint("key/", len(acked.Records)), strings.Repeat("v", len(acked.Records)))
		}
		put(fmt.Sprint("long/", len(acked.Records)), strings.Repeat("v", 2048)) // format 2 stores it separately
		acked.Changes = append(acked.Changes, put(changedKey, fmt.Sprint("change ", len(acked.Changes))))
	}

	fill(100)
	c.Must(0, protocol.Request{Op: "job", Key: doneJob, Value: "result"})
	c.Must(0, protocol.Request{Op: "put", Key: deletedKey})
	for i := range goldenNodes { // a restart moves the write-ahead log into tables
		c.Stop(i)
		c.Start(i, binary, config)
		c.AwaitReady()
	}
	acked.Moves = awaitMoves(t, c)
	put(limitsKey, storedLimits)
	acked.Verified = verifyAll(t, c, 0, goldenShards)
	acked.Loop = writeLoop(t, c)
	acked.LockToken = c.Must(1, protocol.Request{Op: "lock", Key: heldLock, Value: "note"}).Number
	c.Must(0, protocol.Request{Op: "put", Key: expiringKey, TTL: goldenTTL})
	acked.Packages = writePackages(t, c)
	acked.Entities = writeEntities(t, c)
	acked.Messages = writeMessages(t, c)
	acked.Tasks = writeTasks(t, c, allTaskSets())
	acked.Paused = pauseTasks(t, c, 0, "silver")
	fill(150) // enough for more snapshots, which then contain the lock
	c.Must(0, protocol.Request{Op: "delete", Key: deletedKey})
	c.Must(0, protocol.Request{Op: "put", Key: ephemeralKey, Ephemeral: true})
	acked.JobToken = c.Must(2, protocol.Request{Op: "begin-job", Key: runningJob}).Number
	fill(10)
	backup := takeBackup(t, c, 0)
	writeGolden(t, "cluster.backup", backup)
	writeGolden(t, "cluster.zip", killAndArchive(t, c, acked))
}

func killAndArchive(t *testing.T, c *rig.Cluster, acked acknowledged) []byte {
	t.Helper()
	for i := range c.Len() {
		c.Kill(i)
	}
	acked.Killed = time.Now().UTC()
	dir := t.TempDir()
	b, err := json.Marshal(acked)
	err = errors.Join(err, os.WriteFile(filepath.Join(dir, "acknowledged.json"), b, 0o644))
	for i := range c.Len() {
		err = errors.Join(err, os.CopyFS(filepath.Join(dir, fmt.Sprint("node-", i)), os.DirFS(c.Dir(i))))
	}
	var out bytes.Buffer
	z := zip.NewWriter(&out)
	if err := errors.Join(err, z.AddFS(os.DirFS(dir)), z.Close()); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}
