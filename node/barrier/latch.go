package barrier

import (
	"context"
	"errors"

	"github.com/oarlock/oarlock/node"
)

// A Latch opens once a number of distinct parts have counted down, and stays open until Reset. It
// is safe for concurrent use.
//
// A part that has counted down stays counted if its process dies. If a process dies earlier, the
// latch stays closed until any process counts that part down.
type Latch struct {
	space space
	name  string
	count int
}

// NewLatch returns a handle to the latch with the given name, which opens after count parts. Use
// the same count, at least 1, on every node. NewLatch does not contact the cluster.
func NewLatch(n *node.Node, name string, count int) (*Latch, error) {
	s, err := newSpace(n, "latch", name)
	if count < 1 {
		err = errors.Join(err, invalid("count", count, "use at least 1"))
	}
	if err != nil {
		return nil, describe("latch", name, err)
	}
	return &Latch{space: s, name: name, count: count}, nil
}

// CountDown records that the named part, 1 to 200 bytes, is done. A part counts only once, so it is
// safe to repeat the call after a restart or node.ErrUnknown. Errors are those of Shard.Put.
func (l *Latch) CountDown(ctx context.Context, part string) error {
	err := checkName("part", part)
	if err == nil {
		err = l.space.put(ctx, part, record{}, false)
	}
	return describe("count down latch", l.name, err)
}

// Wait blocks until the latch is open or ctx ends.
func (l *Latch) Wait(ctx context.Context) error {
	isOpen := func(parts map[string]record) (bool, error) { return len(parts) >= l.count, nil }
	err := l.space.await(ctx, isOpen)
	for errors.Is(err, node.ErrCompacted) && ctx.Err() == nil { // A recovery drops the history.
		err = l.space.await(ctx, isOpen)
	}
	return describe("wait for latch", l.name, err)
}

// Remaining returns how many parts must still count down. Zero means that the latch is open.
func (l *Latch) Remaining(ctx context.Context) (int, error) {
	parts, err := l.space.count(ctx)
	return max(l.count-parts, 0), describe("read latch", l.name, err)
}

// Reset forgets all parts, which closes the latch and frees its storage. Errors are those of
// Shard.DeletePrefix.
func (l *Latch) Reset(ctx context.Context) error {
	_, _, err := l.space.shard.DeletePrefix(ctx, l.space.prefix)
	return describe("reset latch", l.name, err)
}
