// Package probe opens a node for tests with real processes. The node uses the machine's clock, disk
// and network, as with node.Open. In addition, the test can force snapshots, slow down the disk and
// read Raft terms. Package nodetest offers the same in virtual time. Do not use this package in
// production.
package probe

import (
	"context"
	"fmt"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
)

// A Node is a node whose Raft state a test can read.
type Node struct {
	*node.Node
	inside env.Inspector
	disk   *slowFS
}

// Open is like node.Open. If snapshotEntries is not zero, each replica takes a snapshot after that
// many log entries and discards most of them, so a replica that falls behind needs a snapshot.
func Open(ctx context.Context, c node.Config, snapshotEntries uint64) (*Node, error) {
	e, err := env.System()
	if err != nil {
		return nil, fmt.Errorf("open: %w", err)
	}
	n := &Node{disk: &slowFS{FS: e.FS}}
	e.FS = n.disk
	e.Inspect = func(i env.Inspector) { n.inside = i }
	e.SnapshotEntries, e.KeptEntries = snapshotEntries, (snapshotEntries+4)/5
	n.Node, err = node.Open(env.With(ctx, e), c)
	if err != nil {
		return nil, err
	}
	return n, nil
}

// Term returns the Raft term of the node's replica of the shard, or 0 if the node has no replica.
// Every election raises the term.
func (n *Node) Term(shard int) uint64 {
	_, term := n.inside.Leads(shard)
	return term
}
