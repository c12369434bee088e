package feed

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// revisionCache holds the shard's revision as its owner last reported it.
type revisionCache struct {
	mu        syncx.Mutex // held while the owner is asked; guards the fields below
	fetchedAt time.Time
	last      fsm.Revision
}

// OwnerRevision returns the shard's revision for progress events. It asks the owner at most once a
// second, on behalf of all watches on this node.
func (f *Feed) OwnerRevision(ctx context.Context) (fsm.Revision, error) {
	c := &f.revision
	if err := c.mu.Lock(ctx); err != nil {
		return 0, err
	}
	defer c.mu.Unlock()
	if !c.fetchedAt.IsZero() && time.Since(c.fetchedAt) < time.Second {
		return c.last, nil
	}
	began := time.Now()
	r, err := f.router.Revision(ctx, 0)
	if err == nil {
		c.fetchedAt, c.last = began, r
	}
	return r, err
}
