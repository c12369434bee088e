package env

import (
	"context"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/transport"
)

// A Clock measures the time since boot at a steady rate, including time spent in suspend. It is
// safe for concurrent use.
type Clock interface {
	// Now is the strict reading. Granting, renewing, expiring and serving use it.
	Now() time.Duration
	// Fast is a cheaper reading that only Check uses. It may lag behind Now by the length of a
	// suspend until its offset is refreshed, which happens within 50 ms, and by the 4 ms that the
	// machine's clocks may be slewed in that time.
	Fast() time.Duration
	// Ticks advances like Go's tickers, which are slewed with the machine's clock. Only Beats use
	// it.
	Ticks() time.Duration
	// AfterFunc calls f once the clock has reached at. f must not block.
	AfterFunc(at time.Duration, f func()) Timer
	// Close stops the clock's timers.
	Close() error
}

// A Timer is a pending call of AfterFunc.
type Timer interface {
	// Stop cancels the call, and reports whether it was still pending.
	Stop() bool
}

// Env is one node's environment.
type Env struct {
	Clock  Clock
	FS     vfs.FS     // the node's database and its own files
	RaftFS raftvfs.FS // dragonboat's files; nil means the disk
	BootID string     // identifies the machine's current boot
	Listen func(bind, advertise string, log hclog.Logger) (transport.Transport, error)
	Lookup func(ctx context.Context, host string) ([]string, error)
	// CountInodes, if set, counts the inodes of the volume that has path. The total is zero if it is
	// unknown or unlimited.
	CountInodes func(path string) (free, total uint64)
	// AwaitSync, if set, blocks for as long as a sync of the database takes on a simulated disk. See
	// storage.Guard.SimulateSyncs.
	AwaitSync func()
	// Wall returns the date, which is recorded for people to read and affects no decision. Nil
	// means time.Now.
	Wall func() time.Time
	// MaxFormat is the newest cluster format version that this binary supports. Zero means the
	// newest version that it was built with. Mixed-version tests set it.
	MaxFormat uint32
	// OwnerRenews makes this node's ownerships renew sessions themselves, instead of passing them to the
	// voters. Tests use it to get the kind of session that shards stored before format 5.
	OwnerRenews bool
	// UpgradeWait is how long a new format waits. Zero means 72 hours.
	UpgradeWait time.Duration
	// SnapshotEntries is the number of entries between snapshots of a shard. Zero means 10,000.
	// KeptEntries is the number of log entries retained after a snapshot. Zero retains all of them,
	// and the log is compacted by size only. Tests of replicas that fall behind the log make both
	// small.
	SnapshotEntries, KeptEntries uint64
	// Inspect, if set, is called by Open with the node's Inspector. Tests use it to compare
	// replicas.
	Inspect func(Inspector)
	// Here, if set, reports whether the calling goroutine belongs to this environment. It is needed
	// because dragonboat has one logger per process, and tests run several clusters at once.
	Here func() bool
	// Raft, if set, intercepts the calls from the node's ownerships to dragonboat. Tests use it to
	// delay or drop calls, as a slow machine or network would.
	Raft RaftGate
	// PinnedOwner, if set, returns the UUID of the node that the balancer should prefer as the
	// shard's owner, or "" for no preference.
	PinnedOwner func(shard uint64) string
}

// A RaftGate intercepts the Raft calls that a node makes to own a shard or to become its owner.
// next performs the real call. A RaftGate must be safe for concurrent use.
type RaftGate interface {
	// Propose intercepts the proposal of an entry.
	Propose(ctx context.Context, shard uint64, entry []byte, next func() error) error
	// Read intercepts the linearizable read that confirms an ownership.
	Read(ctx context.Context, shard uint64, next func() error) error
}

// Date returns the date according to Wall.
func (e *Env) Date() time.Time {
	if e.Wall != nil {
		return e.Wall()
	}
	return time.Now()
}

type key struct{}

// With returns a context that makes node.Open use e.
func With(ctx context.Context, e *Env) context.Context { return context.WithValue(ctx, key{}, e) }

// From returns the environment that With put into ctx, or else the real system's environment.
func From(ctx context.Context) (*Env, error) {
	if e, ok := ctx.Value(key{}).(*Env); ok {
		return e, nil
	}
	return System()
}
