//go:build integration

package compat_test

import (
	"bytes"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
	"github.com/oarlock/oarlock/node/internal/storage"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
)

// A node whose replica differs hands its shards to peers of a release, which find the difference and
// see the node as unfit. Its findings and the names of its peers survive a rollback.
func TestMixed_Damage(t *testing.T) {
	rig.Require(t)
	t.Parallel()
	tree, release := rig.BuildTree(t), rig.BuildRelease(t)
	c := rig.New(t, 3, release, nil)
	writeAndForge(t, c)
	c.Start(2, tree, nil)
	c.AwaitReady()
	owns := func(s node.Status) bool {
		return slices.ContainsFunc(s.Shards, func(s node.ShardStatus) bool { return s.Owned })
	}
	damaged := await(t, c, 2, "status", "", owns).ID
	seenAs := func(want node.UnfitReason) func(node.Status) bool {
		return func(s node.Status) bool {
			return slices.ContainsFunc(s.Members, func(m node.Member) bool { return m.ID == damaged && m.Unfit == want })
		}
	}

	c.Must(0, protocol.Request{Op: "admin", Key: "POST verify"})
	await(t, c, 2, "status", "", func(s node.Status) bool { return seenAs(node.UnfitDamage)(s) && !owns(s) })
	await(t, c, 0, "status", "", seenAs(node.UnfitDamage))
	// The node has only just restarted, so its probe may fail briefly. The damage stays.
	c.Await("the damaged node is ready", func() bool {
		r := c.Must(2, protocol.Request{Op: "readyz"})
		t.Logf("/readyz: %d %s", r.Number, r.Value)
		return r.Number == http.StatusOK
	})
	file := filepath.Join(t.TempDir(), "backup")
	c.Must(2, protocol.Request{Op: "backup", Value: file})
	if b, err := os.ReadFile(file); err != nil || !bytes.Contains(b, []byte("the true value")) {
		t.Errorf("got a backup without the true value, %v", err)
	}

	c.Stop(2)
	c.Start(2, release, nil)
	c.AwaitReady()
	for i := range c.Len() {
		c.Kill(i)
	}
	if stored := storedState(t, os.DirFS(c.Dir(2)), "."); len(stored.PeerNames) != 2 {
		t.Errorf("got the names %v after the rollback, want two", stored.PeerNames)
	}
	c.Start(2, tree, nil) // Without a quorum, only the directory has the finding.
	await(t, c, 2, "status", "", seenAs(node.UnfitDamage))
}

const forgedKey = "balance"

// writeAndForge writes forgedKey, stops node 2, and changes the value in that node's directory.
func writeAndForge(t *testing.T, c *rig.Cluster) write {
	t.Helper()
	put := protocol.Request{Op: "put", Key: forgedKey, Value: "the true value"}
	revision := c.Must(2, put).Number
	c.Must(2, protocol.Request{Op: "backup", Value: os.DevNull}) // The node's own replicas catch up for a backup.
	c.Stop(2)
	forgeValue(t, c.Dir(2))
	return write{put.Value, revision}
}

// forgeValue changes a value in the directory of a stopped node, under valid checksums.
func forgeValue(t *testing.T, dir string) {
	t.Helper()
	guard := storage.NewGuard(hclog.NewNullLogger(), nil)
	db, err := pebble.Open(filepath.Join(dir, datadir.StateDir), &pebble.Options{FS: guard.FS(vfs.Default), Logger: guard})
	must(t, err)
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: []byte{fsm.KeyPrefix}, UpperBound: []byte{fsm.KeyPrefix + 1}})
	must(t, err)
	forged := false
	for it.First(); it.Valid(); it.Next() {
		if bytes.Contains(it.Value(), []byte("the true")) {
			forged = true
			must(t, db.Set(it.Key(), bytes.ReplaceAll(it.Value(), []byte("the true"), []byte("the fake")), pebble.Sync))
		}
	}
	must(t, errors.Join(it.Close(), db.Close()))
	if !forged {
		t.Fatal("the directory lacks the value")
	}
}
