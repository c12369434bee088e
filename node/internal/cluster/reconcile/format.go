package reconcile

import (
	"context"
	"maps"
	"slices"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/shard"
)

// UpdateFormat moves the request headers, and the shards that this node owns, to the newest format
// that all nodes support.
func (rc *Reconciler) UpdateFormat(ctx context.Context) {
	rc.cluster.UpdateWireFormat()
	for _, local := range rc.shards.Locals {
		rc.raiseFormat(ctx, local)
	}
}

// raiseFormat upgrades a shard that this node owns to the newest format version that every node
// supports, with one fenced entry. From then on, older binaries refuse to open the shard. Nodes
// whose replicas are leaving must understand that entry too.
func (rc *Reconciler) raiseFormat(ctx context.Context, local *shard.Local) {
	o := local.Owned()
	if o == nil {
		return
	}
	m := o.Replica().Members.Load()
	if m == nil {
		return // The membership will be known shortly.
	}
	now := o.Machine().Version()
	if now >= rc.rt.MaxFormat() {
		return
	}
	ids := slices.AppendSeq(slices.Collect(maps.Values(m.Voters)), maps.Values(m.Learners))
	for _, r := range local.Present() {
		ids = append(ids, r.GetNode())
	}
	to := rc.cluster.SupportedFormat(rc.cluster.CommonFormat(), ids)
	if to <= now {
		return
	}
	if _, err := o.Submit(ctx, &fsmpb.Op{Kind: &fsmpb.Op_Raise{Raise: &fsmpb.Raise{Version: to}}}); err == nil {
		rc.rt.Log.Info("raised format version", "shard", local.ID, "from", now, "to", to)
	}
}
