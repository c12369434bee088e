package harness

import (
	"context"
	"errors"
	"time"
)

// A System is one of those that are compared.
type System struct {
	Name     string
	Note     string   // what a reader must know beside the name, such as a lack of durability; may be empty
	Settings []string // all that differs from the system's defaults, and the defaults that matter
	Modules  []string // whose versions are printed
	// Elects says that the work of shards goes by elections that any process can win, and not by who leads the store. Then the process that is killed does not lead that: its users mostly lose
	// another one, and a store without a leader takes longer.
	Elects bool
	// Compiles says that it gets faster for a long time after its start, as a Java machine does: it is run in for longer.
	Compiles bool
	// Optional says that it is a variant of another system, and runs only if -systems names it.
	Optional bool
	// Missing says why the system cannot run here, or nil. Nil itself: it always can.
	Missing func() error
	// Open starts the member in this process. It may return before the others are there: Server.Ready waits.
	Open func(ctx context.Context, m Member) (Server, error)
}

// A Member is the part of one process in a cluster.
type Member struct {
	Index int     // 0 … Nodes-1
	Ports [][]int // of each member, Ports of them, free on loopback
	Dir   string  // its own, there already, kept over a restart
	Spec          // of the cluster
	Again bool    // it runs again in its directory
}

// Ports is how many each member gets.
const Ports = 3

// A Spec is how a cluster is founded.
type Spec struct {
	Nodes, Shards int
	TTL           time.Duration // of sessions: after what silence the locks of a process are free
	Election      time.Duration // timeout of the elections of Raft, or what stands for it
}

// defaults are those of oarlock; etcd's election timeout is the same.
func defaults() Spec { return Spec{Nodes: 3, Shards: 16, TTL: 5 * time.Second, Election: time.Second} }

// A Server is a running member and the clients' way into its system. Its methods are called by many goroutines. Those for which the
// system has nothing return errors.ErrUnsupported, as Unsupported does.
type Server interface {
	// Ready waits until the member serves and every shard has a leader.
	Ready(ctx context.Context) error
	// Leads tells whether this member is the leader or owner of a shard. Systems without shards have one group for all.
	Leads(shard int) bool
	// Put returns when the value is durable on a majority, as far as the system promises that at all.
	Put(ctx context.Context, shard int, key string, value []byte) error
	// Get is linearizable. The key was put before.
	Get(ctx context.Context, shard int, key string) error
	// Lock waits until this call, and no other on any member, holds the name.
	Lock(ctx context.Context, shard int, name string) (Release, error)
	// Campaign waits until this call is the elected leader for the name.
	Campaign(ctx context.Context, shard int, name string) (Release, error)
	// Watch calls heard, one call at a time, with each value put under the prefix, until ctx ends.
	Watch(ctx context.Context, shard int, prefix string, heard func(value []byte)) error
	// Lead waits until this process is the one that does the work of the shard: by its ownership, or where there is none, by an election
	// under the name. It stays that.
	Lead(ctx context.Context, shard int, name string) error
	// Children are the processes that run for this member beside its own.
	Children() []int
	// Shutdown stops the member in order, so that another can go on at once; Close just stops it. One of them is called, once.
	Shutdown(ctx context.Context) error
	Close() error
}

// Release gives back what Lock or Campaign returned.
type Release func(ctx context.Context) error

// Unsupported has the methods of a Server that a system may lack.
type Unsupported struct{}

// Put is not supported.
func (Unsupported) Put(context.Context, int, string, []byte) error { return errors.ErrUnsupported }

// Get is not supported.
func (Unsupported) Get(context.Context, int, string) error { return errors.ErrUnsupported }

// Lock is not supported.
func (Unsupported) Lock(context.Context, int, string) (Release, error) {
	return nil, errors.ErrUnsupported
}

// Campaign is not supported.
func (Unsupported) Campaign(context.Context, int, string) (Release, error) {
	return nil, errors.ErrUnsupported
}

// Watch is not supported.
func (Unsupported) Watch(context.Context, int, string, func([]byte)) error {
	return errors.ErrUnsupported
}

// Lead is not supported.
func (Unsupported) Lead(context.Context, int, string) error { return errors.ErrUnsupported }

// Children are none.
func (Unsupported) Children() []int { return nil }
