package task

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/codec"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/base/printable"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/pool"
)

// Limits in bytes. docs/limits.md lists them.
const (
	maxName  = 200
	maxKey   = 768
	maxValue = 64 << 10
)

// retryInterval is the pause after a failed call to the cluster.
const retryInterval = 200 * time.Millisecond

// Options configures [Open]. A nil pointer selects the defaults.
type Options struct {
	// Pool runs the tasks on the workers of a pool instead of the owners of shards. The pool must
	// have been created with a multiple of Config.Shards as its number of partitions.
	//
	// If nodes differ in this setting, all of them follow the node whose [Set.Run] has run the
	// longest. A rollout therefore changes the set when the last old process stops. All tasks then
	// restart once, and their requests wait.
	Pool *pool.Pool
	// Forward configures [Set.Forward]. A service on package node/app needs no such options.
	Forward *node.ForwardOptions
}

// A Set is a handle to a named set of keys, each with a value of type T. It is safe for concurrent
// use, and works until its node stops.
type Set[T any] struct {
	local *localSet
	opts  Options
}

// A localSet is what all handles to a set share on one node.
type localSet struct {
	n      *node.Node
	rt     *base.Runtime
	log    hclog.Logger
	name   string
	prefix string // of the tasks' records
	shards int

	placement atomic.Pointer[placement] // nil until it is known
	replaced  syncx.Notifier            // fires when placement changes
	runner    atomic.Pointer[runner]    // nil until Run has started
	rerouted  syncx.Notifier            // fires when the holder of a key may have changed
	running   atomic.Bool               // Run has been called and has not returned

	failing atomic.Pointer[failingList] // nil until the admin API has found a failing task
}

// Open returns the set with the given name, and creates an empty set if there is none. The name is 1
// to 200 bytes of printable text without a slash. Values are stored as JSON.
//
// Open waits for a quorum until ctx ends, and ctx bounds only that wait. It returns node.ErrInvalid
// for a bad argument, and otherwise the errors of node.Shard.Put. It can be repeated after any error.
func Open[T any](ctx context.Context, n *node.Node, name string, opts *Options) (*Set[T], error) {
	o := *cmp.Or(opts, &Options{})
	err := validate(n, name, o.Pool)
	if err == nil {
		err = define(ctx, n, name, definitionOf(o.Pool))
	}
	if err != nil {
		return nil, fmt.Errorf("open task set %.200q: %w", name, err)
	}
	local := openLocal(n, name)
	codec.WarnOfDropped[T](nil, local.log, "value")
	return &Set[T]{local: local, opts: o}, nil
}

// openLocal returns the node's state for a set that exists.
func openLocal(n *node.Node, name string) *localSet {
	fresh := &localSet{
		n: n, rt: bridge.Of(n).Runtime, log: n.Logger().With("set", name),
		name: name, prefix: keyspace.Tasks(name), shards: countShards(n),
	}
	s := bridge.NamedOf[localSet](n).Add(name, fresh)
	if s == fresh {
		_, _ = n.Answer(bridge.TaskTopic(name), s.answer) // The topic is valid, and reserved for this set.
		s.rt.Tasks.Go(s.followPlacement)                  // Stops with the node.
		s.rt.Tasks.Go(s.followHolders)                    // Stops with the node.
	}
	return s
}

func validate(n *node.Node, name string, p *pool.Pool) error {
	if n == nil {
		return fmt.Errorf("%w: the node is nil", node.ErrInvalid)
	}
	fits := name != "" && len(name) <= maxName
	if !fits || !printable.Is(name) || strings.Contains(name, "/") {
		return fmt.Errorf("%w: a set's name must be 1 to %d bytes of printable text without a slash", node.ErrInvalid, maxName)
	}
	if p == nil {
		return nil
	}
	return checkPool(n, p)
}

// checkPool requires that each partition's lock is in the shard of the partition's keys. Tokens of
// different shards are not comparable, so a key's token could otherwise fall when the placement changes.
func checkPool(n *node.Node, p *pool.Pool) error {
	shards := countShards(n)
	if shards == 0 || p.InitialPartitions()%shards != 0 {
		return fmt.Errorf("%w: pool %q was created with %d partitions: tasks need a multiple of the cluster's %d shards",
			node.ErrInvalid, p.Name(), p.InitialPartitions(), shards)
	}
	return nil
}

func countShards(n *node.Node) (count int) {
	for range n.Shards() {
		count++
	}
	return count
}

// isAbsent reports whether a read found no record. An error can also match ErrNotFound because it
// wraps the cause of a context.
func isAbsent(err error) bool { return base.IsShardReply(err, node.ErrNotFound) }
