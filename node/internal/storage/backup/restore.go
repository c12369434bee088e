package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/google/uuid"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// RestoreOptions are those of node.RestoreOptions, which documents them.
type RestoreOptions struct {
	DryRun, AllowMissing, IgnoreClock bool
	Replicas                          int
	MinToken                          fsm.Token
	Progress                          func(Progress)
}

// A Report is the outcome of a restore.
type Report struct {
	Backups  []*Info
	Plan     *wire.Plan // of the new cluster
	Shards   []*ShardReport
	Warnings []string
}

// A ShardReport says where a shard's state came from and what was dropped from it.
type ShardReport struct {
	Shard   int
	From    int      // index of the backup; -1 if none has the shard
	Section *Section // nil if no backup has the shard

	Sessions       []Session
	Grants         []fsm.ExportedGrant
	EphemeralKeys  []string
	UnfinishedJobs []string
}

// A Session is a session of the old cluster.
type Session struct {
	ID   fsm.Token
	Node string
}

// Restore writes the directory of a new cluster's first node. It verifies all backups before it
// creates anything, and removes what it has created if it fails.
func Restore(ctx context.Context, e *env.Env, dir string, from []io.ReadSeeker, o *RestoreOptions) (*Report, error) {
	if o.Replicas != 0 && !validReplicas(o.Replicas) {
		return nil, fmt.Errorf("%w: Replicas = %d: use 1, 3, 5 or 7, or zero for the old cluster's", base.ErrInvalid, o.Replicas)
	}
	path, err := datadir.CheckVacant(e.FS, dir)
	if err != nil {
		return nil, err
	}
	r := &Report{}
	if err := r.inspect(ctx, from, NewestFormat(e)); err != nil {
		return nil, err
	}
	if err := r.chooseCopies(o.AllowMissing); err != nil {
		return nil, err
	}
	if !syncx.Sleep(ctx, clockWait(e.Date(), r.Backups)) {
		return nil, syncx.Cause(ctx)
	}
	if err := r.plan(e.Date(), o); err != nil {
		return nil, err
	}
	b := &builder{report: r, from: from, meter: meter{report: o.Progress, Progress: Progress{Shards: len(r.Shards)}}}
	if o.DryRun {
		err = b.readAll(ctx)
	} else {
		err = b.build(ctx, e.FS, path)
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

// inspect verifies the backups and checks that they belong together.
func (r *Report) inspect(ctx context.Context, from []io.ReadSeeker, newestFormat uint32) error {
	if len(from) == 0 {
		return fmt.Errorf("%w: no backup was given", base.ErrInvalid)
	}
	for i, file := range from {
		if file == nil {
			return fmt.Errorf("%w: backup %d is nil", base.ErrInvalid, i)
		}
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			return fmt.Errorf("backup %d is read twice, so it cannot be a pipe: %w", i, err)
		}
		info, err := InspectUpTo(ctx, file, newestFormat)
		if err != nil {
			return fmt.Errorf("backup %d: %w", i, err)
		}
		r.Backups = append(r.Backups, info)
		if first := r.Backups[0]; info.Cluster != first.Cluster || info.Shards != first.Shards {
			return fmt.Errorf("%w: backup %d is of cluster %s and backup 0 of cluster %s: give backups of one cluster only",
				base.ErrForeignCluster, i, info.Cluster, first.Cluster)
		}
		for _, w := range info.Warnings {
			r.Warnings = append(r.Warnings, fmt.Sprintf("backup %d: %s", i, w))
		}
	}
	return nil
}

// chooseCopies picks the newest copy of each shard.
func (r *Report) chooseCopies(allowMissing bool) error {
	var missing []int
	for shard := 1; shard <= r.Backups[0].Shards; shard++ {
		s := &ShardReport{Shard: shard, From: -1}
		for i, info := range r.Backups {
			if c := info.copyOf(shard); c != nil && (s.Section == nil || c.newerThan(&s.Section.Copy)) {
				s.From, s.Section = i, c
			}
		}
		if s.Section == nil {
			missing = append(missing, shard)
		}
		r.Shards = append(r.Shards, s)
	}
	switch {
	case len(missing) == 0:
	case allowMissing:
		r.Warnings = append(r.Warnings, fmt.Sprintf("no backup has shards %v: they start empty", missing))
	default:
		return fmt.Errorf("%w: no backup has shards %v: add a backup that has them, or set AllowMissing to start them empty", base.ErrInvalid, missing)
	}
	return nil
}

// plan lays out the new cluster as if one node had bootstrapped it.
func (r *Report) plan(now time.Time, o *RestoreOptions) error {
	start, warnings, err := chooseBase(now, r.Backups, o)
	if err != nil {
		return err
	}
	r.Warnings = append(r.Warnings, warnings...)
	old, node := r.Backups[0], uuid.NewString()
	for _, b := range r.Backups { // The latest change of the replication factor counts.
		if b.ReplicasChanged && (!old.ReplicasChanged || b.Time.After(old.Time)) {
			old = b
		}
	}
	r.Plan = &wire.Plan{
		Id: uuid.NewString(), Cluster: uuid.NewString(), Format: base.MinFormat,
		Shards: uint32(old.Shards), Replicas: uint32(cmp.Or(o.Replicas, old.Replicas)),
		Nodes: []string{node}, Proposer: node,
		Restored: &wire.Restored{FromCluster: old.Cluster, Time: now.UnixNano(), Base: start},
	}
	for range old.Shards + 1 {
		r.Plan.Sets = append(r.Plan.Sets, &wire.ReplicaSet{Replicas: []*wire.Replica{{Id: firstReplica, Node: node}}})
	}
	if old.ReplicasChanged {
		r.Plan.Sets[0].ReplicasSetting = r.Plan.GetReplicas()
	}
	for _, s := range r.Shards {
		if s.Section == nil {
			continue
		}
		r.Plan.Format = max(r.Plan.Format, s.Section.Format)
		at, oldest := s.Section.Time, &r.Plan.Restored.BackupTime
		isOldest := *oldest == 0 || at.UnixNano() < *oldest
		if !at.IsZero() && isOldest {
			*oldest = at.UnixNano()
		}
	}
	return nil
}
