package entity

import (
	"container/list"
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

const (
	// maxQueued limits the calls in progress for one key. It is half of what package call allows for
	// the whole kind, so that one stuck entity does not shut out the others.
	maxQueued = 5000
	// A large request counts as one more call for each bytesPerUser, so maxQueued also limits the
	// bytes that wait for one key.
	bytesPerUser = 128 << 20 / maxQueued
	// cellOverhead is the memory of an idle entity beside its key and the contents of its record.
	cellOverhead = 1100
)

// A cache has the entities of one kind that are in memory.
type cache struct {
	limit int64

	mu    sync.Mutex // guards the fields below, and the marked fields of the cells
	cells map[string]*cell
	idle  list.List // of the cells without users, least recently used first
	bytes int64     // of the idle cells
}

// A cell is a key in memory. It outlives an ownership, so that a handler that ignores the loss of its
// hold still excludes the key's next handler on this node.
type cell struct {
	key     string
	turn    chan struct{}              // has an element while a handler runs
	active  atomic.Pointer[activation] // set only with the turn; may be nil
	running atomic.Pointer[invocation] // nil between handlers
	queue   queue
	inbox   inbox
	// noSpace gives each handler its own batch, so that refused changes do not fail reads and deletions.
	noSpace atomic.Bool

	// The cache's mutex guards the fields below.
	users     int
	element   *list.Element // in cache.idle
	size      int64
	idleSince time.Time
}

func newCache(limit int64) *cache { return &cache{limit: limit, cells: map[string]*cell{}} }

// acquire returns the key's cell, which stays in memory until it is released.
func (c *cache) acquire(key string, users int) (*cell, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	x := c.cells[key]
	switch {
	case x == nil:
		x = &cell{key: strings.Clone(key), turn: make(chan struct{}, 1)}
		c.cells[x.key] = x
	case x.users == 0:
		c.unlistLocked(x)
	case x.users+users > maxQueued:
		return nil, fmt.Errorf("%w: the entity has reached its limit of %d calls or 128 MiB of requests in progress", node.ErrOverloaded, maxQueued)
	}
	x.users += users
	return x, nil
}

// retain adds a user to a cell that has one.
func (c *cache) retain(x *cell) {
	c.mu.Lock()
	defer c.mu.Unlock()
	x.users++
}

func (c *cache) release(x *cell, users int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	x.users -= users
	if x.users > 0 {
		return
	}
	x.size, x.idleSince = int64(cellOverhead+len(x.key)+x.active.Load().memory()), time.Now()
	x.element = c.idle.PushBack(x)
	for c.bytes += x.size; c.bytes > c.limit; {
		c.evictLocked(c.idle.Front().Value.(*cell))
	}
}

func (c *cache) unlistLocked(x *cell) {
	c.idle.Remove(x.element)
	c.bytes -= x.size
}

func (c *cache) evictLocked(x *cell) {
	c.unlistLocked(x)
	delete(c.cells, x.key)
}

// evictIdle evicts the cells that have been idle for the timeout, until ctx ends.
func (c *cache) evictIdle(ctx context.Context, timeout time.Duration) {
	for syncx.Sleep(ctx, max(timeout/4, 100*time.Millisecond)) {
		c.mu.Lock()
		for e := c.idle.Front(); e != nil && time.Since(e.Value.(*cell).idleSince) >= timeout; e = c.idle.Front() {
			c.evictLocked(e.Value.(*cell))
		}
		c.mu.Unlock()
	}
}

func (c *cache) usage() (cells int, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.cells), c.bytes
}
