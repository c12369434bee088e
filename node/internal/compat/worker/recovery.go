package main

import (
	"context"
	"errors"
	"os"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

// recovery executes the operations of the recovery drills.
func recovery(ctx context.Context, n *node.Node, q protocol.Request) (r protocol.Reply, err error) {
	switch q.Op {
	case "backup":
		f, err := os.Create(q.Value)
		if err != nil {
			return r, err
		}
		_, err = n.Backup(ctx, f, nil)
		return r, errors.Join(err, f.Close())
	case "held-jobs":
		return protocol.Reply{Number: uint64(len(n.HeldJobs()))}, nil
	case "complete-job":
		return r, n.Shard(q.Key).CompleteJob(ctx, q.Key, []byte(q.Value), 0)
	}
	return r, n.ResumeJobs(ctx)
}
