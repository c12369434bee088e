package base

import "time"

// Limits that both the validation of settings and the internal packages need.
const (
	MaxShards             = 512                   // user shards in a cluster
	MinHistory            = 100                   // lowest limit on a shard's history, in revisions
	MinHistoryBytes       = 1 << 20               // the same in bytes
	MaxKeep               = 3650 * 24 * time.Hour // retention of a completed job
	DefaultRequestTimeout = 10 * time.Second
)

// MaxHistoryAge is the age at which the changes of a shard are compacted away.
const MaxHistoryAge = 7 * 24 * time.Hour
