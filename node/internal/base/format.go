package base

import "fmt"

// This file lists what each cluster format enables in a node. A node uses a feature only once the
// cluster, or the shard in question, has reached its format. Package fsm checks the formats of its
// own commands, and docs/upgrades.md describes the formats for operators.

// MinFormat is the oldest cluster format that this binary supports.
const MinFormat = 1

// LastImmediateFormat is the last format that rises as soon as all nodes support it. Later formats wait,
// so that an upgrade can be rolled back; see package upgrade.
const LastImmediateFormat = 6

// FormatError is the error of a call that needs a newer format than the cluster has. It matches kind.
func FormatError(kind error, feature string, needed, current uint32) error {
	return fmt.Errorf("%w: %s needs cluster format %d, but the cluster has format %d: "+
		"to finish the upgrade, upgrade all nodes, remove Config.MaxFormat and run `oarlock upgrade finish`", kind, feature, needed, current)
}

// Format 2 came with release 0.2.0.
const (
	// NewestWireFormat is the last format that changed what nodes send. Requests carry no later
	// version, so that a node without replicas still answers them if it is upgraded last.
	NewestWireFormat = 2
	// RestoreFormat is the oldest format of a restored cluster. Binaries that support only older
	// formats would ignore the job hold.
	RestoreFormat = 2
)

// Format 3 came with release 0.3.0.
const (
	// RollCallFormat lets idle shards sleep, because every replica understands roll calls.
	RollCallFormat = 3
	// CronDetailsFormat gives the records of schedules the fields that 0.2.0 lacks.
	CronDetailsFormat = 3
)

// Format 4 came with release 0.4.0.
const (
	// ResizeFormat lets a renewal change a session's TTL.
	ResizeFormat = 4
	// MessagesFormat adds messages between entities, in records of the classes k and o.
	MessagesFormat = 4
)

// Format 5 came with release 0.5.0.
const (
	// PromiseFormat lets a majority of a shard's voters keep a session alive.
	PromiseFormat = 5
	// NoticeFormat lets an owner hand over by a message to its successor instead of a log entry.
	NoticeFormat = 5
	// SetReplicasFormat makes every planner follow a changed replication factor.
	SetReplicasFormat = 5
)

// Format 6 follows release 0.5.0.
const (
	// TimeMarksFormat stores one timeline for each shard instead of an age in each record.
	TimeMarksFormat = 6
	// TaskKeysFormat lets a task's key have its own lock, a pause and a placement of its own. The
	// state machine keeps a pause when release 0.5.0 writes the key.
	TaskKeysFormat = 6
	// RecoveryFormat lets a stopped shard continue in a new Raft group, and lets nodes keep spare copies.
	RecoveryFormat = 6
)
