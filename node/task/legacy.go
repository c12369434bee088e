package task

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/upper/taskstore"
)

// This file keeps a set safe beside processes of release 0.5.0, which ignore the locks of keys. Such a
// process can own shards until the cluster has format 6, and can join a pool at any time.
//
// While an old process is known, no run detaches, and a handover waits for the runs instead. For an
// old worker that joins later, a holder takes these steps before its runs detach:
//
//  1. Lock the keys.
//  2. Seal the gate, by writing a value that an old worker takes for another placement.
//  3. Check that no old worker holds the gate.
//
// An old worker acquires the gate before it reads the value. Either step 3 finds that worker, or the
// worker finds the seal and waits. The seal is removed once no key of the shard is locked.

const (
	// sealSuffix follows the pool's name in a sealed gate. No pool's name has a slash.
	sealSuffix = "/sealed"
	// knowsKeyLocks is the value of this release's grants of a gate. Old grants have no value.
	knowsKeyLocks = "key locks"
	// legacyInterval is the time between two looks at a condition that only an upgrade brings about.
	legacyInterval = 500 * time.Millisecond
)

var errOldPeers = errors.New("a process of release 0.5.0 may run the set")

// hasOldPeers reports whether the next holder of a key may be an old process.
func (r *runner) hasOldPeers() bool {
	if r.pool != nil {
		for _, format := range workersOf(r.pool) {
			if format < base.TaskKeysFormat {
				return true
			}
		}
	}
	return r.n.ClusterFormat() < base.TaskKeysFormat
}

// stopBeforeHandover delays a handover until released is closed, if the runs cannot detach. The
// handover itself would give up after Config.DrainTimeout. Only a stopping node limits the delay.
func (h *holder) stopBeforeHandover(ctx context.Context, stop context.CancelCauseFunc, released <-chan struct{}) {
	if !h.runner.hasOldPeers() {
		return
	}
	stop(node.ErrHandedOver)
	for {
		select {
		case <-released:
			return
		case <-ctx.Done():
			return
		case <-time.After(h.runner.stopTimes().total()):
			if bridge.Stopping(h.runner.n) {
				h.lose()
			}
		}
	}
}

// sealGate takes the steps 2 and 3. It writes even a gate that is sealed, so that a concurrent
// unseal fails.
func (m *mirror) sealGate(ctx context.Context) error {
	if m.runner.pool == nil {
		return nil
	}
	g := m.runner.gateOf(m.shard)
	if _, err := m.shard.Guarded(m.gate).Put(ctx, g.key, []byte(g.placement+sealSuffix), nil); err != nil {
		return err
	}
	holders, err := holdersOf(ctx, m.shard, g.key)
	if slices.ContainsFunc(holders, func(p node.LockParty) bool { return len(p.Value) == 0 }) {
		return errOldPeers
	}
	return err
}

// admitOldWorkers removes the seals that are no longer needed while the pool has old workers, until
// ctx ends.
func (r *runner) admitOldWorkers(ctx context.Context) {
	for syncx.Sleep(ctx, legacyInterval) {
		changed := r.rerouted.Next()
		if !r.hasOldPeers() {
			_ = syncx.Await(ctx, changed)
			continue
		}
		for _, m := range r.allMirrors() { // An old worker changes a gate that nobody holds by itself.
			if err := m.unsealGate(ctx); err != nil {
				r.log.Debug("cannot admit older workers to a shard", "shard", m.shard.ID(), "err", err)
			}
		}
	}
}

func (m *mirror) unsealGate(ctx context.Context) error {
	g := m.runner.gateOf(m.shard)
	record, err := taskstore.GetOrZero(ctx, m.shard, g.key)
	if err != nil || string(record.Value) != g.placement+sealSuffix {
		return err
	}
	locked, err := m.lockedKeys(ctx, keyGroup{of: 1})
	if err != nil || len(locked) > 0 {
		return err
	}
	_, err = m.shard.Txn(ctx, node.Txn{
		If:   []node.Cond{node.ModIs(g.key, record.Mod)},
		Then: []node.Op{node.PutOp(g.key, []byte(g.placement), nil)},
	})
	return err
}

// storable returns the definition without what the cluster's format does not allow yet. A stored
// definition with new fields proves the format to a node that has yet to learn of it.
func storable(n *node.Node, d, stored taskstore.Definition) taskstore.Definition {
	if n.ClusterFormat() >= base.TaskKeysFormat || stored.PerKey || stored.OnDemand {
		return d
	}
	return taskstore.Definition{Pool: d.Pool}
}
