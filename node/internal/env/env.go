package env

import (
	"context"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	raftvfs "github.com/lni/vfs"

	"github.com/oarlock/oarlock/transport"
)

// A Clock tells the time since boot, running through suspend, at an even rate. It is safe for concurrent use.
type Clock interface {
	// Now is the strict reading. Granting, renewing, expiring and serving use it.
	Now() time.Duration
	// Fast may lag behind Now by a suspend until its offset is next refreshed, 50 ms, and by the 4 ms that the machine's clocks may be slewed meanwhile. Only Check
	// uses it.
	Fast() time.Duration
	// Ticks runs as Go's tickers do, which are slewed with the machine's clock. It is for Beats alone.
	Ticks() time.Duration
	// AfterFunc calls f once the clock has reached at. f must not block.
	AfterFunc(at time.Duration, f func()) Timer
	// Close stops the clock's timers.
	Close() error
}

// A Timer is a pending call of AfterFunc.
type Timer interface {
	// Stop prevents the call, and says whether it did.
	Stop() bool
}

// Env is one node's surroundings.
type Env struct {
	Clock  Clock
	FS     vfs.FS     // the node's database and its own files
	RaftFS raftvfs.FS // the Raft library's own files; nil: the disk
	BootID string     // tells the machine's boots apart
	Listen func(bind, advertise string, log hclog.Logger) (transport.Transport, error)
	Lookup func(ctx context.Context, host string) ([]string, error)
	// Wall is the date, which is recorded for people to read and decides nothing; nil: time.Now.
	Wall func() time.Time
	// MaxFormat is the newest cluster format version this binary speaks; 0: the newest it was built with. Tests of
	// mixed versions set it.
	MaxFormat uint32
	// SnapshotEntries is after how many entries of a shard its state is snapshotted; 0: 10,000. KeptEntries is how much of the log is kept then; 0: all, and it is cut by
	// its size alone. Tests of replicas that come too late for the log make both small.
	SnapshotEntries, KeptEntries uint64
	// Inspect, if set, is called by Open with a look into the node. Tests compare replicas with it.
	Inspect func(Inspector)
	// Here, if set, says whether the calling goroutine is in these surroundings. The Raft library has one logger for the whole process, and tests run clusters beside one another.
	Here func() bool
	// Raft, if set, stands between the node's ownerships and the Raft library. Tests hold and lose there what a slow machine
	// or network would.
	Raft RaftGate
	// PinnedOwner, if set, returns the UUID of the node that the balancer should prefer as the
	// shard's owner, or "" for no preference.
	PinnedOwner func(shard uint64) string
}

// A RaftGate does what a node asks of Raft as the owner of a shard, or to become that: next does it without a gate. It is called
// by many goroutines.
type RaftGate interface {
	// Propose is a proposal of an entry.
	Propose(ctx context.Context, shard uint64, entry []byte, next func() error) error
	// Read is the linearizable read of a confirmation.
	Read(ctx context.Context, shard uint64, next func() error) error
}

// Date is what Wall says.
func (e *Env) Date() time.Time {
	if e.Wall != nil {
		return e.Wall()
	}
	return time.Now()
}

type key struct{}

// With returns a context that makes node.Open use e.
func With(ctx context.Context, e *Env) context.Context { return context.WithValue(ctx, key{}, e) }

// From returns the surroundings that With put into ctx, or those of the real system.
func From(ctx context.Context) (*Env, error) {
	if e, ok := ctx.Value(key{}).(*Env); ok {
		return e, nil
	}
	return System()
}
