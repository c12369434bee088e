package node

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/storage/backup"
)

// RestoreOptions configures [Restore]. A nil pointer selects the defaults.
type RestoreOptions struct {
	// DryRun verifies the backups and the directory and returns the report, but writes nothing.
	DryRun bool
	// AllowMissing lets shards that no backup has start empty. Otherwise they are an error.
	AllowMissing bool
	// Replicas is the new cluster's [Config.Replicas]: 1, 3, 5 or 7. Zero keeps the old cluster's.
	Replicas int
	// IgnoreClock restores although this machine's clock is behind the date of a backup. Set it only
	// if the backup's date is the wrong one.
	IgnoreClock bool
	// MinToken is a token that all new tokens exceed. It is needed only if an earlier restore of the
	// same data ran with a clock or a MinToken that was ahead. Never reuse a value: two restores with
	// the same MinToken may issue the same tokens.
	MinToken Token
	// Progress, if not nil, is called on the caller's goroutine after each shard and about every MiB.
	// The first call comes after the backups have been verified.
	Progress func(BackupProgress)
}

// A RestoreReport says what [Restore] did, or would do.
type RestoreReport struct {
	DryRun      bool   `json:"dry_run"`
	Cluster     string `json:"cluster,omitempty"` // UUID of the new cluster; empty in a dry run
	Node        string `json:"node,omitempty"`    // UUID of its first node; empty in a dry run
	FromCluster string `json:"from_cluster"`      // UUID of the old cluster
	Replicas    int    `json:"replicas"`
	// Base is a number that all new tokens and revisions exceed, and all old ones are below.
	Base   Token          `json:"base"`
	Shards []ShardRestore `json:"shards"`
	// Warnings are for people. Read them before starting the node.
	Warnings []string `json:"warnings,omitempty"`
}

// ShardRestore says where a restored shard came from, and what it lacks.
type ShardRestore struct {
	Shard int `json:"shard"`
	// From is the index of the backup with the newest copy, or -1 if the shard starts empty.
	From int         `json:"from"`
	Copy ShardBackup `json:"copy,omitzero"`
	// MayBeLost tells people which writes the shard may lack.
	MayBeLost string `json:"may_be_lost"`

	// Sessions, Locks and EphemeralKeys were in the copy and are dropped.
	Sessions      []DroppedSession `json:"sessions,omitempty"`
	Locks         []DroppedLock    `json:"locks,omitempty"`
	EphemeralKeys []string         `json:"ephemeral_keys,omitempty"`
	// UnfinishedJobs had started but not completed. They keep their attempt counts. Jobs that started
	// after the copy was made cannot be listed.
	UnfinishedJobs []string `json:"unfinished_jobs,omitempty"`
}

// A DroppedSession is a session of the old cluster.
type DroppedSession struct {
	ID   Token  `json:"id"`
	Node string `json:"node"` // UUID
}

// A DroppedLock is a lock, permit, leadership or job run that was held in the old cluster.
type DroppedLock struct {
	Kind    string `json:"kind"` // "lock", "election" or "job"
	Name    string `json:"name"`
	Token   Token  `json:"token"`
	Session Token  `json:"session"`
}

// Restore writes the data directory of a new cluster's first node, from the newest copy of each
// shard in the given backups of one cluster. A node opened in dir works alone, and the cluster grows
// as nodes with empty directories join it. It refuses the nodes of the old cluster.
//
// All new tokens and revisions exceed those of the old cluster and of earlier restores. They are
// derived from this machine's clock, which must be right. A stored watch position gets
// [ErrCompacted], and a stored [Record.Mod] gets [ErrConflict]. Sessions, locks, ephemeral records
// and the history are dropped. No job runs until [Node.ResumeJobs] is called.
//
// dir must be empty or not exist. Each backup is read twice from its start. When Restore returns
// nil, the directory is durable. After an error, everything that Restore created has been removed.
// If the process is killed, [Open] refuses the directory and Restore can be run again.
//
// If the process runs as root, the new files go to the owner of dir, or of its nearest existing parent.
//
// The error matches [ErrBadBackup], [ErrForeignCluster] if the backups are of different clusters,
// [ErrInvalid], [ErrDirLocked] or the cause of ctx, or comes from a reader or the disk.
func Restore(ctx context.Context, dir string, from []io.ReadSeeker, o *RestoreOptions) (RestoreReport, error) {
	if o == nil {
		o = &RestoreOptions{}
	}
	r, err := offline(ctx, func(e *env.Env) (*backup.Report, error) {
		return backup.Restore(ctx, e, dir, from, &backup.RestoreOptions{
			DryRun: o.DryRun, AllowMissing: o.AllowMissing, IgnoreClock: o.IgnoreClock,
			Replicas: o.Replicas, MinToken: o.MinToken, Progress: progressFunc(o.Progress),
		})
	})
	if err != nil {
		return RestoreReport{}, fmt.Errorf("restore to %q: %w", dir, err)
	}
	report := RestoreReport{
		DryRun: o.DryRun, FromCluster: r.Plan.GetRestored().GetFromCluster(), Replicas: int(r.Plan.GetReplicas()),
		Base: Token(r.Plan.GetRestored().GetBase()), Warnings: r.Warnings,
	}
	if !o.DryRun {
		report.Cluster, report.Node = r.Plan.GetCluster(), r.Plan.GetProposer()
	}
	for _, s := range r.Shards {
		report.Shards = append(report.Shards, shardRestoreOf(s, r.Backups))
	}
	return report, nil
}

func shardRestoreOf(s *backup.ShardReport, backups []*backup.Info) ShardRestore {
	out := ShardRestore{Shard: s.Shard, From: s.From, EphemeralKeys: s.EphemeralKeys, UnfinishedJobs: s.UnfinishedJobs}
	if s.Section == nil {
		out.MayBeLost = "everything, because no backup has this shard"
		return out
	}
	out.Copy = shardBackupOf(s.Section)
	out.MayBeLost = mayBeLost(BackupSource(backups[s.From].Source), out.Copy)
	for _, x := range s.Sessions {
		out.Sessions = append(out.Sessions, DroppedSession(x))
	}
	for _, g := range s.Grants {
		out.Locks = append(out.Locks, DroppedLock{Kind: strings.ToLower(g.Kind.String()), Name: g.Name, Token: g.Token, Session: g.Session})
	}
	return out
}

func mayBeLost(source BackupSource, c ShardBackup) string {
	text := fmt.Sprintf("writes and job completions after revision %d", c.Revision)
	if !c.Time.IsZero() {
		text += fmt.Sprintf(" (%s)", c.Time.Format(time.RFC3339))
	}
	if source == BackupSalvaged {
		text += fmt.Sprintf(", or nothing if node %s was caught up when the cluster stopped", c.Node)
	}
	return text
}

// A Restoration describes the restore that created a cluster.
type Restoration struct {
	FromCluster string    `json:"from_cluster"` // UUID of the old cluster
	Time        time.Time `json:"time"`         // of the restore
	// BackupTime is the earliest known [ShardBackup.Time] of the restored shards, or zero. Jobs that
	// completed after it may be missing.
	BackupTime time.Time `json:"backup_time,omitzero"`
	Base       Token     `json:"base"` // see [RestoreReport.Base]
}

// Restoration describes the restore that created this node's cluster. It returns false if the
// cluster was bootstrapped, or the node belongs to none yet. It never blocks.
func (n *Node) Restoration() (Restoration, bool) {
	plan := n.dir.State().Plan
	x := plan.GetRestored()
	if x == nil || plan.FromClock() {
		return Restoration{}, false
	}
	r := Restoration{FromCluster: x.GetFromCluster(), Time: time.Unix(0, x.GetTime()).UTC(), Base: Token(x.GetBase())}
	if at := x.GetBackupTime(); at != 0 {
		r.BackupTime = time.Unix(0, at).UTC()
	}
	return r, true
}

// clusterBase returns the base from the bootstrap or from a restore, or zero.
func (n *Node) clusterBase() Token { return Token(n.dir.State().Plan.GetRestored().GetBase()) }
