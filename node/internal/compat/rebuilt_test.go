//go:build integration

package compat_test

import (
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
)

// rebuiltNode is the node that has set its files aside.
const rebuiltNode = 2

// With OARLOCK_GOLDEN, three processes of the newest release are killed after node-2 has rebuilt itself.
func TestWriteGoldenRebuiltCluster(t *testing.T) {
	skipUnlessWritingGolden(t)
	binary := rig.BuildRelease(t)
	config := rig.Config{"Shards": goldenShards, "ReplaceAfter": 10 * time.Second}
	c := rig.New(t, goldenNodes, binary, config)
	acked := acknowledged{Records: map[string]write{}}
	fill := func(prefix string) {
		for i := range 10 {
			key := fmt.Sprint(prefix, i)
			acked.Records[key] = write{key, c.Must(0, protocol.Request{Op: "put", Key: key, Value: key}).Number}
		}
	}
	c.Must(0, protocol.Request{Op: "job", Key: doneJob, Value: "result"})
	fill("before/")
	c.Must(rebuiltNode, protocol.Request{Op: "backup", Value: os.DevNull}) // The node's own replicas catch up for a backup.
	c.Stop(rebuiltNode)

	dir := c.Dir(rebuiltNode)
	acked.FormerID = storedState(t, os.DirFS(dir), ".").ID
	must(t, os.Truncate(filepath.Join(dir, datadir.IdentityFile), 10))
	c.Start(rebuiltNode, binary, config)
	c.AwaitReady()
	await(t, c, 0, "admin", "GET status", func(s admin.Status) bool { return s.Healthy && s.FailureTolerance == 1 })
	fill("after/")
	writeGolden(t, "rebuilt.zip", killAndArchive(t, c, acked))
}

// A node that a release has rebuilt keeps its new identity and its replicas. The cluster remembers the rebuild.
func TestGolden_RebuiltNode(t *testing.T) {
	for _, file := range goldenFiles(t, "rebuilt.zip") {
		t.Run(path.Base(path.Dir(file)), func(t *testing.T) {
			z, acked := readArchive(t, file)
			id := storedState(t, z, "node-2").ID
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(acked.Killed))
				c := startGolden(t, z)
				c.Kill(0) // Every quorum needs the rebuilt node.
				c.AwaitReady()
				n := c.Node(rebuiltNode)
				if n.ID() != id || id == acked.FormerID {
					t.Errorf("got the ID %s, want %s, which has replaced %s", n.ID(), id, acked.FormerID)
				}
				checkRecords(t, n, acked)
				wantWarning(t, n, "node node-2 has rebuilt itself")
				wantWarning(t, n, "aside-"+acked.FormerID)
			})
		})
	}
}

// The files that a release has set aside can be salvaged, with all writes from before the rebuild.
func TestGolden_FilesSetAside(t *testing.T) {
	for _, file := range goldenFiles(t, "rebuilt.zip") {
		t.Run(path.Base(path.Dir(file)), func(t *testing.T) {
			z, acked := readArchive(t, file)
			dir := t.TempDir()
			must(t, os.CopyFS(dir, z))
			backup := salvage(t, filepath.Join(dir, "node-2", "aside-"+acked.FormerID))
			maps.DeleteFunc(acked.Records, func(key string, _ write) bool { return !strings.HasPrefix(key, "before/") })
			checkSalvaged(t, acked, backup)
		})
	}
}

// wantWarning checks that one of the cluster's warnings contains the text.
func wantWarning(t *testing.T, n *node.Node, text string) {
	t.Helper()
	h, err := n.Health(t.Context())
	if !slices.ContainsFunc(h.Warnings, func(warning string) bool { return strings.Contains(warning, text) }) {
		t.Errorf("got the warnings %q, %v, want one with %q", h.Warnings, err, text)
	}
}
