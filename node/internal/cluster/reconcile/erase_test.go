package reconcile

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/client/router"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/scenario/stub"
	"github.com/oarlock/oarlock/node/internal/shard"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// fakeStore is a shard map with one layout.
type fakeStore struct {
	topology.Store
	layout *wire.ReplicaSet
	err    error
}

func (s fakeStore) Get(_ context.Context, key string) (topology.Record, error) {
	value, _ := s.layout.MarshalVT()
	return topology.Record{Key: key, Value: value}, s.err
}

// A replica's data stays unless both the shard map and the shard's owner have dropped the replica.
func TestReconciler_RemoveReplica_Refusals(t *testing.T) {
	other, own := []*wire.Replica{{Id: 1, Node: stub.ID(1)}}, []*wire.Replica{{Id: 7, Node: stub.ID(0)}}
	dropped := fakeStore{layout: &wire.ReplicaSet{Replicas: other}}
	member := func(is bool) *wire.OwnerReply {
		return &wire.OwnerReply{Outcome: wire.Outcome_DONE, Answer: &wire.OwnerReply_Belonging{Belonging: &wire.Belonging{Member: is}}}
	}
	for name, c := range map[string]struct {
		store fakeStore
		reply *wire.OwnerReply
		want  error
	}{
		"Wanted":              {fakeStore{layout: &wire.ReplicaSet{Replicas: own}}, member(false), ErrStillInLayout},
		"Leaving":             {fakeStore{layout: &wire.ReplicaSet{Replicas: other, Leaving: own}}, member(false), ErrStillInLayout},
		"ShardMapUnavailable": {fakeStore{err: base.ErrNoQuorum}, member(false), base.ErrNoQuorum},
		"StillMember":         {dropped, member(true), errStillMember},
		"OwnerSilent":         {dropped, nil, base.ErrNoQuorum},
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := stub.Start(t, 2)
			nodes[1].Serve(t, func(*wire.OwnerRequest) *wire.OwnerReply { return c.reply })
			n := nodes[0]
			cluster, shards := n.Shards(c.store, 1)
			rc := New(Config{Runtime: n.Runtime, Cluster: cluster, Routers: router.NewSet(n.Runtime, n.Peers, shards)})
			if err := rc.RemoveReplica(t.Context(), shards.Locals[0], &shard.Replica{ID: 7}); !errors.Is(err, c.want) {
				t.Errorf("%s: got %v, want %v", name, err, c.want)
			}
		})
	}
}
