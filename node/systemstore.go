package node

import (
	"context"
	"iter"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node/internal/client/session"
	"github.com/oarlock/oarlock/node/internal/cluster/moves"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
)

// systemShard returns a handle for the system shard, which users cannot obtain.
func (n *Node) systemShard() *Shard { return &Shard{n: n, system: true} }

// systemStore implements topology.Store with the system shard.
type systemStore struct{ n *Node }

func mapRecord(r Record) topology.Record {
	return topology.Record{Key: r.Key, Value: r.Value, Mod: r.Mod}
}

func (s systemStore) Get(ctx context.Context, key string) (topology.Record, error) {
	r, err := s.n.systemShard().Get(ctx, key)
	return mapRecord(r), err
}

func (s systemStore) List(ctx context.Context) ([]topology.Record, error) {
	l, err := s.n.systemShard().List(ctx, "", &ListOptions{To: moves.Prefix})
	if err != nil {
		return nil, err
	}
	var all []topology.Record
	for r, err := range l.All() {
		if err != nil {
			return nil, err
		}
		all = append(all, mapRecord(r))
	}
	return all, nil
}

func (s systemStore) Watch(ctx context.Context, prefix string) iter.Seq[topology.Record] {
	return func(yield func(topology.Record) bool) {
		for e, err := range s.n.systemShard().Watch(ctx, prefix, &WatchOptions{Initial: true, Relist: true}) {
			if err != nil || e.Type == EventPut && !yield(mapRecord(e.Record)) {
				return
			}
		}
	}
}

func (s systemStore) Write(ctx context.Context, owner Token, changes ...topology.Change) error {
	var t Txn
	for _, c := range changes {
		if c.Delete {
			t.Then = append(t.Then, DeleteOp(c.Key))
		} else {
			t.Then = append(t.Then, PutOp(c.Key, c.Value, &PutOptions{TTL: c.TTL}))
		}
	}
	_, err := s.guarded(owner).Txn(ctx, t)
	return err
}

func (s systemStore) CompareAndSwap(ctx context.Context, owner Token, key string, old Revision, value []byte) error {
	_, err := s.guarded(owner).CompareAndSwap(ctx, key, old, value, nil)
	return err
}

// Update implements verify.Records.
func (s systemStore) Update(ctx context.Context, key string, change func(old []byte) ([]byte, error)) error {
	ctx, cancel := context.WithTimeout(ctx, s.n.rt.Timing().Request)
	defer cancel()
	_, err := s.n.systemShard().Update(ctx, key, change)
	return err
}

// guarded returns a view of the system shard that is fenced by the ownership with that token.
func (s systemStore) guarded(owner Token) *Shard {
	v := s.n.systemShard()
	v.guards = session.Fixed(&fsmpb.Guard{Kind: fsmpb.Guard_OWNERSHIP, Token: uint64(owner)})
	return v
}
