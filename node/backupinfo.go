package node

import (
	"time"

	"github.com/oarlock/oarlock/node/internal/storage/backup"
)

// A BackupSource says how a backup was made.
type BackupSource string

// The sources of a backup.
const (
	BackupLive     BackupSource = backup.Live     // by Node.Backup, with a quorum
	BackupStale    BackupSource = backup.Stale    // by Node.Backup, with BackupOptions.Stale
	BackupSalvaged BackupSource = backup.Salvaged // by Salvage
)

// BackupInfo describes a backup.
type BackupInfo struct {
	Version     int          `json:"version"` // of the file format
	Source      BackupSource `json:"source"`
	Time        time.Time    `json:"time"`    // when the backup began
	Cluster     string       `json:"cluster"` // UUID
	ClusterName string       `json:"cluster_name,omitempty"`
	Node        string       `json:"node"`        // UUID of the node that wrote it or was salvaged
	Format      uint32       `json:"format"`      // the newest cluster format version of any shard
	ShardCount  int          `json:"shard_count"` // the cluster's Config.Shards
	Replicas    int          `json:"replicas"`    // the cluster's Config.Replicas
	Bytes       int64        `json:"bytes"`       // size of the file

	// Shards describes the shards that the backup has, in order.
	Shards []ShardBackup `json:"shards"`
	// Missing lists the shards that it lacks. A live backup lacks none.
	Missing []int `json:"missing,omitempty"`
	// Warnings describe problems of a stale or salvaged backup, and name the shards that had to be read
	// from a replica that may be damaged. The texts are for people.
	Warnings []string `json:"warnings,omitempty"`
}

// ShardBackup describes the copy of one shard in a backup.
type ShardBackup struct {
	Shard int    `json:"shard"`
	Node  string `json:"node"` // UUID of the node whose replica was read
	// Time is the date after which writes may be missing. In a stale or salvaged backup it is the
	// date of the last write that the replica had, or zero if that is unknown.
	Time time.Time `json:"time,omitzero"`
	// Term and Index identify the last Raft entry in the copy. Of two copies, the one with the higher
	// term is newer, and within a term the one with the higher index.
	Term     uint64   `json:"term"`
	Index    uint64   `json:"index"`
	Revision Revision `json:"revision"` // the shard's last revision
	Token    Token    `json:"token"`    // the shard's last token

	Records int `json:"records"` // number of records, without the ephemeral ones
	Jobs    int `json:"jobs"`    // number of jobs, completed or not
	// Sessions, Locks and EphemeralKeys count what a restore drops.
	Sessions      int   `json:"sessions"`
	Locks         int   `json:"locks"`
	EphemeralKeys int   `json:"ephemeral_keys"`
	Bytes         int64 `json:"bytes"`
}

func backupInfoOf(i *backup.Info) BackupInfo {
	info := BackupInfo{
		Version: i.Version, Source: BackupSource(i.Source), Time: i.Time, Cluster: i.Cluster, ClusterName: i.ClusterName,
		Node: i.Node, ShardCount: i.Shards, Replicas: i.Replicas, Bytes: i.Bytes, Missing: i.Missing(), Warnings: i.Warnings,
	}
	for _, s := range i.Copies {
		info.Format = max(info.Format, s.Format)
		info.Shards = append(info.Shards, shardBackupOf(s))
	}
	return info
}

func shardBackupOf(s *backup.Section) ShardBackup {
	return ShardBackup{
		Shard: s.Shard, Node: s.Node, Time: s.Time, Term: s.Term, Index: s.Index, Revision: s.Revision, Token: s.Token,
		Records: s.Records, Jobs: s.Jobs, Sessions: s.Sessions, Locks: s.Grants, EphemeralKeys: s.Ephemeral, Bytes: s.Bytes,
	}
}
