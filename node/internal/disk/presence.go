package disk

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node/internal/syncx"
)

const presenceCheckInterval = time.Second

// WatchPresence fails the node if its data directory is deleted, replaced or unmounted. It runs
// until then, or until ctx ends.
func (s *Store) WatchPresence(ctx context.Context) {
	for syncx.Sleep(ctx, presenceCheckInterval) {
		use := s.Guard.Uses().Begin()
		err := s.dir.Check()
		use.End()
		if err != nil {
			s.rt.Fail(err)
			return
		}
	}
}
