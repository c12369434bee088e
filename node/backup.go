package node

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/storage/backup"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/rpc"
)

// ErrBadBackup means that a file is not a backup, is truncated or altered, or has a format that is
// too new for this binary. The error's text says which.
var ErrBadBackup = backup.ErrBad

// lastBackupKey is the system shard's record with the date of the last live backup.
const lastBackupKey = "backup/last"

// maxBackupSkew is how far the clock of the node that took a backup may be ahead.
const maxBackupSkew = time.Hour

// BackupOptions configures [Node.Backup]. A nil pointer selects the defaults.
type BackupOptions struct {
	// Stale takes the backup without a quorum, from the most advanced replica of each shard that
	// answers. The last acknowledged writes may be missing, and a shard of which no replica answers
	// is left out. If the nodes can be stopped, [Salvage] recovers more.
	Stale bool
	// Unconfirmed keeps the backup from counting for [Node.LastBackup] until [Node.ConfirmBackup].
	// Set it if storing the output can still fail after the last write, as a flush or an upload can.
	Unconfirmed bool
	// Progress, if not nil, is called on the caller's goroutine after each shard and about every
	// MiB.
	Progress func(BackupProgress)
}

// BackupProgress is how far a backup or a restore has come.
type BackupProgress struct {
	ShardsDone int   `json:"shards_done"`
	Shards     int   `json:"shards"`
	Bytes      int64 `json:"bytes"` // written by a backup, or loaded by a restore
}

// Backup streams the records and jobs of all shards to w. It works on any node, also one without
// replicas. Each shard is copied at one instant, with every write that was acknowledged before the
// call. Shards are copied one after another, so they are not consistent with each other. The
// messages of package entity wait meanwhile, so that a restore neither loses nor repeats any.
//
// A replica in which [Node.Verify] or the daily checks have found damage is read only if no other
// replica of its shard answers. [BackupInfo.Warnings] then says so.
//
// Backup has no default deadline. A slow w delays only those messages, and if w blocks for a minute,
// they continue. It costs no memory, but keeps one
// node's disk from reclaiming space. Backup cannot interrupt a blocked w, and does not sync or close
// it. The output is neither compressed nor encrypted.
//
// If w is an *os.File, Backup sends it to the disk in small pieces on Linux, so that the caller's
// final sync is short. Syncing hundreds of MiB at once can stall a node on the same disk until its
// leases expire. If w wraps a file on such a disk, sync that file every few MiB.
//
// The error matches [ErrNoQuorum] if a shard had no quorum for [Config.RequestTimeout], or its
// replicas kept failing. It matches [ErrConflict] if messages may have been delivered during the
// backup, which can then be repeated. It can also match [ErrClosed], the cause of ctx or an error
// from w. After an error the output is incomplete, and [Inspect] and [Restore] reject it.
func (n *Node) Backup(ctx context.Context, w io.Writer, o *BackupOptions) (BackupInfo, error) {
	if w == nil {
		return BackupInfo{}, fmt.Errorf("back up: %w: the writer is nil", ErrInvalid)
	}
	if o == nil {
		o = &BackupOptions{}
	}
	ctx, end := n.rt.Bind(ctx)
	defer end()
	info, err := n.takeBackup(ctx, w, o)
	if err != nil {
		return BackupInfo{}, fmt.Errorf("back up: %w", err)
	}
	n.rt.Log.Info("wrote a backup", "source", info.Source, "bytes", info.Bytes, "took", n.rt.Env.Date().Sub(info.Time))
	if len(info.Warnings) > 0 {
		n.rt.Log.Warn("the backup has warnings", "warnings", info.Warnings)
	}
	result := backupInfoOf(info)
	if !o.Unconfirmed {
		if err := n.ConfirmBackup(ctx, result); err != nil {
			n.rt.Log.Warn("the backup is complete, but its time was not recorded", "err", err)
		}
	}
	return result, nil
}

// ConfirmBackup records that a backup taken with [BackupOptions.Unconfirmed] is stored safely, so
// that [Node.LastBackup] returns its time. It works on any node, and ignores a backup that is stale,
// salvaged or older than the last one.
//
// The error matches [ErrInvalid] if info is not of this cluster or is dated in the future. Other
// errors are those of [Shard.Put], and it is safe to call again after any of them.
func (n *Node) ConfirmBackup(ctx context.Context, info BackupInfo) error {
	latest := n.rt.Env.Date().Add(maxBackupSkew)
	switch {
	case info.Cluster == "" || info.Cluster != n.dir.State().Plan.GetCluster():
		return fmt.Errorf("confirm backup: %w: the node does not belong to the backup's cluster %.40q", ErrInvalid, info.Cluster)
	case info.Source != BackupLive:
		return nil
	case info.Time.After(latest):
		return fmt.Errorf("confirm backup: %w: its time %s is in the future", ErrInvalid, info.Time.Format(time.RFC3339))
	}
	ctx, cancel := context.WithTimeout(ctx, n.rt.Timing().Request)
	defer cancel()
	_, err := n.systemShard().Update(ctx, lastBackupKey, func(old []byte) ([]byte, error) {
		// A time from a clock that was far ahead is replaced, because it would silence the alert.
		if last, err := time.Parse(time.RFC3339Nano, string(old)); err == nil && last.After(info.Time) && last.Before(latest) {
			return old, nil
		}
		return []byte(info.Time.UTC().Format(time.RFC3339Nano)), nil
	})
	if err != nil {
		return fmt.Errorf("confirm backup: %w", err)
	}
	return nil
}

func (n *Node) takeBackup(ctx context.Context, w io.Writer, o *BackupOptions) (*backup.Info, error) {
	if n.rt.Ctx.Err() != nil {
		return nil, n.rt.ClosedErr()
	}
	joining, cancel := context.WithTimeout(ctx, n.rt.Timing().Request)
	defer cancel()
	cl, err := n.waitCluster(joining)
	if err != nil {
		return nil, err
	}
	t := &backup.Taker{
		Runtime: n.rt, Peers: n.peers, Server: cl.backups, Shards: cl.shards.Locals, Progress: progressFunc(o.Progress),
		Header: backup.Header{
			Source: backup.Live, Time: n.rt.Env.Date().UTC(), Cluster: cl.Plan.GetCluster(), ClusterName: n.cfg.ClusterName,
			Node: n.ID(), Shards: cl.UserShards(), Replicas: cl.Replicas(),
			ReplicasChanged: cl.Shards[0].Layout().GetReplicasSetting() != 0,
		},
	}
	if o.Stale {
		t.Header.Source = backup.Stale
	} else if cl.UserShards() > 1 {
		pause := &messagePause{n: n}
		defer pause.end(ctx)
		if err := pause.begin(ctx); err != nil {
			return nil, fmt.Errorf("pause the messages of entities: %w", err)
		}
		t.Copied = pause.verify
		defer pause.watch(ctx, t)()
	}
	return t.Take(ctx, w)
}

// serveBackup answers a request of another node's backup.
func (n *Node) serveBackup(ctx context.Context, q *wire.BackupRequest) (wire.Message, error) {
	g, err := n.shardForRequest(q.GetHeader(), q.GetShard())
	if err != nil {
		return nil, err
	}
	reply, err := n.cluster.Load().backups.Handle(ctx, g.local, q)
	if err != nil {
		return nil, &rpc.RemoteError{Code: wire.CodeInvalid, Text: err.Error()}
	}
	return reply, nil
}

// LastBackup returns when the last complete [Node.Backup] of this cluster began, on any node and by
// that node's clock. Stale backups do not count. The result is zero if there was none, also after
// a restore. To count only backups that were stored safely, use [BackupOptions.Unconfirmed].
//
// The answer may be a few seconds old. The errors are those of [Shard.Get].
func (n *Node) LastBackup(ctx context.Context) (time.Time, error) {
	rec, err := n.systemShard().Stale(5*time.Second).Get(ctx, lastBackupKey)
	if base.IsShardReply(err, ErrNotFound) {
		return time.Time{}, nil
	}
	var at time.Time
	if err == nil {
		at, err = time.Parse(time.RFC3339Nano, string(rec.Value))
	}
	if err != nil {
		return time.Time{}, fmt.Errorf("read the time of the last backup: %w", err)
	}
	return at, nil
}

// Salvage writes a backup of the replicas in the data directory of a stopped node. It changes no
// file, and needs neither a quorum nor the node's configuration. It replays each replica's log to
// the end, so the backup has every write that reached this disk, acknowledged or not.
//
// Shards of which the node has no readable replica are listed in [BackupInfo.Missing]. Salvage
// every surviving directory, and give all results to [Restore].
//
// The error matches [ErrDirLocked] if a node runs in dir, and [ErrInvalid] if dir holds no
// replicas. It can also be the cause of ctx, or come from the disk or w. After an error the output
// is incomplete.
func Salvage(ctx context.Context, dir string, w io.Writer) (BackupInfo, error) {
	if w == nil {
		return BackupInfo{}, fmt.Errorf("salvage %q: %w: the writer is nil", dir, ErrInvalid)
	}
	info, err := offline(ctx, func(e *env.Env) (*backup.Info, error) { return backup.Salvage(ctx, e, dir, w) })
	if err != nil {
		return BackupInfo{}, fmt.Errorf("salvage %q: %w", dir, err)
	}
	return backupInfoOf(info), nil
}

// Inspect reads a backup to its end, verifies every byte, and describes it. The error matches
// [ErrBadBackup], or comes from r. Checksums detect accidents, not forgery.
func Inspect(r io.Reader) (BackupInfo, error) {
	if r == nil {
		return BackupInfo{}, fmt.Errorf("inspect: %w: the reader is nil", ErrInvalid)
	}
	info, err := backup.Inspect(context.Background(), r)
	if err != nil {
		return BackupInfo{}, fmt.Errorf("inspect: %w", err)
	}
	return backupInfoOf(info), nil
}

// offline calls f with the environment of ctx, for work on a directory without a node.
func offline[T any](ctx context.Context, f func(*env.Env) (*T, error)) (*T, error) {
	if ctx.Err() != nil {
		return nil, syncx.Cause(ctx)
	}
	e, err := env.From(ctx)
	if err != nil {
		return nil, err
	}
	defer e.Clock.Close()
	return f(e)
}

func progressFunc(report func(BackupProgress)) func(backup.Progress) {
	if report == nil {
		return nil
	}
	return func(p backup.Progress) { report(BackupProgress(p)) }
}
