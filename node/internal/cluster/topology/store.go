package topology

import (
	"context"
	"iter"
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// Store is the key-value store of the system shard, which holds the shard map.
type Store interface {
	// Get reads a record from the owner, or returns base.ErrNotFound.
	Get(ctx context.Context, key string) (Record, error)
	// List reads all records but the history of moves, at one revision from the owner.
	List(ctx context.Context) ([]Record, error)
	// Watch yields the records under prefix and then every new value. It ends on any error.
	Watch(ctx context.Context, prefix string) iter.Seq[Record]
	// Write applies the changes atomically, but only while the ownership with that token lasts.
	Write(ctx context.Context, owner fsm.Token, changes ...Change) error
	// CompareAndSwap writes a record that was last changed at revision old, under the same guard.
	CompareAndSwap(ctx context.Context, owner fsm.Token, key string, old fsm.Revision, value []byte) error
}

// Record is a record of the shard map.
type Record struct {
	Key   string
	Value []byte
	Mod   fsm.Revision
}

// Change writes or deletes one record.
type Change struct {
	Key    string
	Value  []byte
	TTL    time.Duration // zero for none
	Delete bool
}
