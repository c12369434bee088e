package node

import (
	"context"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/env"
)

// The methods in this file implement env.ClientInspector.

func (i inspector) Sessions() []env.Session {
	if cl := i.n.cluster.Load(); cl != nil {
		return cl.renewer.Sessions()
	}
	return nil
}

func (i inspector) SessionContexts(shard int) int {
	contexts, _ := i.n.shardParts(shard).sessions.ImplicitUsage()
	return contexts
}

func (i inspector) SessionGrants(shard int) int {
	_, grants := i.n.shardParts(shard).sessions.ImplicitUsage()
	return grants
}

func (i inspector) ExhaustSequence(shard int) error {
	return i.n.shardParts(shard).sessions.ExhaustSequence()
}

func (i inspector) BackgroundReleases() (count int64) {
	for _, g := range i.n.cluster.Load().parts {
		count += g.sessions.BackgroundReleases()
	}
	return count
}

func (i inspector) BlockRelease(run any) (free func()) { return run.(*Run).inner().BlockRelease() }

func (i inspector) ScannedByWatches(shard int) uint64 {
	return i.n.shardParts(shard).feed.Scanned.Load()
}

func (i inspector) WatchedPrefixes(shard int) int { return i.n.shardParts(shard).feed.Tracked() }

func (i inspector) PutUnknownField(ctx context.Context, shard int) error {
	put := &fsmpb.Put{Key: []byte("k")}
	put.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 999, protowire.VarintType), 1))
	res, err := i.n.shardParts(shard).router.Commit(ctx, "put", &fsmpb.Op{Kind: &fsmpb.Op_Put{Put: put}})
	_, err = base.CheckResult("put", res, err)
	return err
}

func (i inspector) SystemShard() any { return i.n.systemShard() }
