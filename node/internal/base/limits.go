package base

import "time"

// MinFormat is the oldest cluster format version that this binary supports.
const MinFormat = 1

// Limits that both the validation of settings and the internal packages need.
const (
	MaxShards             = 512                   // user shards in a cluster
	MinHistory            = 100                   // revisions that a shard always retains
	MaxKeep               = 3650 * 24 * time.Hour // retention of a completed job
	DefaultRequestTimeout = 10 * time.Second
)
