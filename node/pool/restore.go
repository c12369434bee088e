package pool

import (
	"context"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/cluster/assign"
	"github.com/oarlock/oarlock/node/internal/upper/definitions"
)

func newKeeper(n *node.Node, name string) *definitions.Keeper {
	return &definitions.Keeper{
		Node: n, Shard: n.Shard(name), Key: keyspaceOf(name).key(definitionKey),
		With: []node.Op{node.PutOp(indexPrefix+name, nil, nil)}, Precedes: lacksDoubling,
	}
}

// lacksDoubling reports whether doubling has made the definition known from the definition stored.
func lacksDoubling(stored, known []byte) bool {
	before, _ := decodeDefinition(stored) // A bad definition is zero, and precedes nothing.
	after, _ := decodeDefinition(known)
	return before.Initial == after.Initial && before.Partitions < after.Partitions
}

// readRestored reads the pool's records, once they have everything that this node has seen and a
// recovery has lost.
func (p *Pool) readRestored(ctx context.Context) (*view, error) {
	for {
		v, err := listView(ctx, p.n, p.name)
		if err != nil {
			return nil, err
		}
		current, err := p.keeper.Observe(ctx, v.listedDefinition, v.revision)
		if err != nil {
			return nil, err
		}
		if !current {
			continue
		}
		if v.Initial == 0 {
			return nil, errNoPool
		}
		if err := p.view.Load().checkSuccessor(v.definition); err != nil {
			return nil, err
		}
		if replaced, err := p.restorePlan(ctx, v); !replaced || err != nil {
			return v, err
		}
	}
}

// restorePlan replaces a plan that a recovery has set back. Otherwise the workers would stop their
// partitions in all shards until a planner is elected.
func (p *Pool) restorePlan(ctx context.Context, stored *view) (replaced bool, _ error) {
	known := p.view.Load()
	if stored.lastStep() >= known.lastStep() || known.unreadable != nil {
		return false, nil
	}
	recovery, err := definitions.LastRecovery(ctx, p.n, p.home)
	if err != nil || recovery <= known.revision {
		return false, err
	}
	key := p.keys.step(known.lastStep())
	_, err = p.home.Txn(ctx, node.Txn{
		If:   append(stored.planIsCurrent(p.keys), node.KeyAbsent(key)),
		Then: append(stored.deleteSteps(p.keys), node.PutOp(key, assign.FullStep(known.table).Encode(), nil)),
	})
	return err == nil, err
}
