package disk

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node/internal/env"
)

const presenceCheckInterval = time.Second

// WatchPresence fails the node if its data directory is deleted, replaced or unmounted. It runs
// until then, or until ctx ends.
func (s *Store) WatchPresence(ctx context.Context) {
	t := env.NewBeat(s.rt.Clock, presenceCheckInterval)
	defer t.Stop()
	for t.Wait(ctx) {
		use := s.Guard.Uses().Begin()
		err := s.dir.Check()
		use.End()
		if err != nil {
			s.rt.Fail(err)
			return
		}
	}
}
