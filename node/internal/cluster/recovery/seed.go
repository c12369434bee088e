package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/node/internal/storage/backup"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// lostChanges is more than the number of layouts and replica IDs of one shard that only the lost
// replicas of the system shard can have known.
const lostChanges = 100_000

type seedRequest struct {
	Shard  int
	Intent owner.Intent // every survivor has accepted it
}

// serveSeed starts a group from this node's copy, or an empty group, and returns the layouts.
func (s *Service) serveSeed(ctx context.Context, q seedRequest) ([]*wire.ReplicaSet, error) {
	err := s.seed(ctx, q, func(seed backup.Seed) error {
		if q.Intent.Index == 0 {
			return seed.Empty()
		}
		return s.writeFromCopy(ctx, q, seed)
	})
	return s.Cluster.Layouts(), err
}

// seed writes the state, then the log, and then the layout of a new group. A repeated call continues
// after the last complete step.
func (s *Service) seed(ctx context.Context, q seedRequest, write func(backup.Seed) error) error {
	return s.exclusively(ctx, q.Shard, func() error {
		epoch := q.Intent.Epoch
		if s.local(q.Shard).Epoch() == epoch {
			return nil
		}
		id := raft.Replica{Shard: uint64(q.Shard), ID: owner.Seed(epoch)}
		found, err := s.Raft.Found()
		if err != nil {
			return err
		}
		if !slices.Contains(found, id) {
			seed := backup.Seed{DB: s.Store.DB, Replica: id, Applied: raft.SeedIndex(epoch), Base: q.Intent.Base}
			if err := s.Store.Guard.Do(func() error { return write(seed) }); err != nil {
				return fmt.Errorf("write the state of shard %d: %w", q.Shard, err)
			}
			if err := s.Raft.Seed(id.Shard, epoch); err != nil {
				return err
			}
		}
		return s.commit(ctx, q)
	})
}

// commit adopts the layout of the new group. The reconciler then starts the seed.
func (s *Service) commit(ctx context.Context, q seedRequest) error {
	if err := s.deciding.Lock(ctx); err != nil {
		return err
	}
	defer s.deciding.Unlock()
	local, stored := s.local(q.Shard), s.Dir.State().Recovery
	if !owner.MayStartGroup(stored.Intents[q.Shard], q.Intent, local.Epoch()) {
		return fmt.Errorf("another recovery of shard %d is ahead", q.Shard)
	}
	id := owner.Seed(q.Intent.Epoch)
	s.Cluster.Learn(local.Shard, &wire.ReplicaSet{
		Replicas:        []*wire.Replica{{Id: id, Node: s.self()}},
		Generation:      owner.EpochStart(q.Intent.Epoch),
		Next:            id + 1,
		ReplicasSetting: local.Layout().GetReplicasSetting(),
		Recovery:        &wire.Recovery{Base: q.Intent.Base, Time: q.Intent.Time, Expelled: stored.Expelled},
	})
	s.Runtime.Log.Warn("recovered shard", "shard", q.Shard, "replica", id, "token", q.Intent.Base)
	return s.Runtime.Err()
}

func (s *Service) writeFromCopy(ctx context.Context, q seedRequest, seed backup.Seed) error {
	copies, err := s.copies()
	if err != nil {
		return err
	}
	c := copies[q.Shard]
	if c.Position != (Position{q.Intent.Term, q.Intent.Index}) || s.mayRun(c) {
		return errors.New("the node's copy has changed")
	}
	snapshot, err := s.replay(ctx, c)
	if err != nil {
		return err
	}
	defer snapshot.Close()
	var records []fsm.Record
	if q.Shard == 0 {
		records, err = s.layoutRecords(ctx, snapshot, q.Intent)
		if err != nil {
			return err
		}
	}
	return seed.FromSnapshot(ctx, snapshot, records)
}

// mayRun reports whether a local copy is a replica that can still take part in its group.
func (s *Service) mayRun(c Copy) bool {
	return c.stored.Shard < backup.SpareShards && s.Reconciler.MayRun(s.local(int(c.stored.Shard)), c.stored.ID)
}

// replay returns the state of a local copy that will never run, with the tail of its log.
func (s *Service) replay(ctx context.Context, c Copy) (*fsm.Snapshot, error) {
	if err := s.Raft.AwaitStopped(ctx, c.stored); err != nil {
		return nil, err
	}
	return backup.Replay(ctx, s.Store.DB, c.stored, s.Cluster.Plan.GetFormat(), c.Index)
}

// layoutRecords returns the layouts of the user shards for a recovered system shard. The copy may be
// behind the layouts that the shards follow, and the survivors may not know the very last layouts.
func (s *Service) layoutRecords(ctx context.Context, from *fsm.Snapshot, intent owner.Intent) (records []fsm.Record, err error) {
	values, err := backup.Values(ctx, from)
	if err != nil {
		return nil, err
	}
	gap := lostChanges * (intent.Epoch - intent.From)
	for _, t := range s.Cluster.Shards[1:] {
		key, layout := topology.LayoutKey(t.ID), &wire.ReplicaSet{}
		if err := proto.Unmarshal(values[key], layout); err != nil {
			return nil, fmt.Errorf("read %s: %w", key, err)
		}
		if known := t.Layout(); known.GetGeneration() >= layout.GetGeneration() {
			layout = proto.CloneOf(known)
		}
		layout.Generation += gap
		layout.Next += gap
		value, err := proto.Marshal(layout)
		if err != nil {
			return nil, err
		}
		records = append(records, fsm.Record{Key: []byte(key), Value: value, Create: fsm.Revision(intent.Base), Version: 1})
	}
	return records, nil
}
