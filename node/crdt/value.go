package crdt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/crdt/internal/mesh"
	"github.com/oarlock/oarlock/node/crdt/internal/state"
)

const (
	maxNameBytes      = 256
	minLifetime       = 100 * time.Millisecond
	maxLifetime       = 366 * 24 * time.Hour
	defaultMaxKeys    = 100_000
	defaultMaxEntries = 1_000_000
)

// ErrFull means that an Add was refused because of a limit in [Options]. The error of Add also
// matches [node.ErrTooLarge].
var ErrFull = state.ErrFull

// Options limit the size of a value. Nil selects the defaults.
//
// A node checks the limits in Add, and always accepts what its peers have accepted. Concurrent
// writes, or the sides of a partition, can therefore exceed a limit together.
type Options struct {
	// MaxKeys limits Len, the number of keys or elements. Zero means 100,000.
	MaxKeys int
	// MaxEntries limits memory. A counter has an entry for each key, each node that added to the key,
	// and each sixtieth of the lifetime in which it did. A set has an entry for each element and each
	// node that added it, and a tombstone for each removed entry. Zero means 1,000,000 or MaxKeys,
	// whichever is larger.
	MaxEntries int
}

// value is what Counter and Set have in common.
type value struct {
	label   string // the kind and the name, for errors
	replica *mesh.Replica
}

func open(n *node.Node, kind state.Kind, name string, lifetime time.Duration, o *Options) (value, error) {
	o = cmp.Or(o, &Options{})
	v := value{label: fmt.Sprintf("%s %.*q", kind, maxNameBytes, name)}
	errs := []error{checkLength("name", name, maxNameBytes)}
	if n == nil {
		errs = append(errs, fmt.Errorf("%w: the node is nil", node.ErrInvalid))
	}
	if lifetime < minLifetime || lifetime > maxLifetime {
		errs = append(errs, fmt.Errorf("%w: the lifetime is %v: use %v to 366 days", node.ErrInvalid, lifetime, minLifetime))
	}
	if o.MaxKeys < 0 || o.MaxEntries < 0 {
		errs = append(errs, fmt.Errorf("%w: Options.MaxKeys is %d and Options.MaxEntries is %d: neither may be negative", node.ErrInvalid, o.MaxKeys, o.MaxEntries))
	}
	err := errors.Join(errs...)
	if err == nil {
		v.replica, err = mesh.Open(n, name, state.Config{
			Kind: kind, Lifetime: lifetime,
			MaxKeys: cmp.Or(o.MaxKeys, defaultMaxKeys), MaxEntries: cmp.Or(o.MaxEntries, max(defaultMaxEntries, o.MaxKeys)),
		})
	}
	return v, v.wrap("open", err)
}

// Len returns the number of elements in a set, or of keys in a counter whose sum is not zero.
func (v *value) Len() (n int) {
	v.replica.View(func(s *state.State, now time.Duration) { n = s.Len(now) })
	return n
}

// Changed returns a channel that is closed at the next change, whether by a local write, a peer's
// write or expiry. To miss no change, call Changed, then read, and then wait. Once Err returns an
// error, the channel is always closed.
func (v *value) Changed() <-chan struct{} { return v.replica.Changed() }

// Sync exchanges the value with every node that gossip sees running. If it returns nil, this node
// and each of those that have opened the value have what the other had before the call. It is
// optional, and needs no quorum, so it also succeeds in a minority.
//
// Sync waits until the node has joined a cluster. It fails if ctx ends, if this node is isolated
// for 5 seconds, or if a node does not answer within that time. The exchanges with the other nodes
// still take effect.
func (v *value) Sync(ctx context.Context) error { return v.wrap("sync", v.replica.Sync(ctx)) }

// Err returns [node.ErrClosed] once the value or its node is closed, and nil before.
func (v *value) Err() error { return v.replica.Err() }

// Close sends the peers what they lack, for at most 2 seconds, and stops replication. Writes then
// fail, and reads return the last state until it expires. The name can be opened again.
//
// Close is idempotent. A value also closes with its node.
func (v *value) Close() { v.replica.Close() }

func (v *value) get(key string) (n int64) {
	v.replica.View(func(s *state.State, now time.Duration) { n = s.Value(key, now) })
	return n
}

func (v *value) sorted() (all []state.Pair) {
	v.replica.View(func(s *state.State, now time.Duration) { all = s.Pairs(now) })
	slices.SortFunc(all, func(a, b state.Pair) int { return cmp.Compare(a.Key, b.Key) })
	return all
}

func (v *value) write(verb, key string, fn func(*state.State, time.Duration) error) error {
	err := checkLength("key", key, state.MaxKeyBytes)
	if err == nil {
		err = v.replica.Write(fn)
	}
	switch {
	case errors.Is(err, ErrFull):
		err = fmt.Errorf("%w: %w", node.ErrTooLarge, err)
	case errors.Is(err, state.ErrOverflow):
		err = fmt.Errorf("%w: %w", node.ErrInvalid, err)
	}
	return v.wrap(verb, err)
}

func (v *value) wrap(verb string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %s: %w", verb, v.label, err)
}

func checkLength(what, text string, limit int) error {
	switch {
	case text == "":
		return fmt.Errorf("%w: the %s is empty", node.ErrInvalid, what)
	case len(text) > limit:
		return fmt.Errorf("%w: the %s has %d bytes, at most %d are allowed", node.ErrTooLarge, what, len(text), limit)
	}
	return nil
}
