package verify

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A scrub or a hash rests after each step. It reads at most bytesPerSecond, and works for at most a fifth
// of the time, so it slows down on a busy disk or CPU.
const (
	bytesPerSecond = 32 << 20
	stepBytes      = 64 << 10
	restPerWork    = 4
	maxRest        = time.Second // The process may have been paused during the step.
)

// pacer returns a function to call after each read. That function does not wait once ctx has ended.
func (s *Service) pacer(ctx context.Context) func(bytes int) {
	began, pending := time.Now(), 0
	return func(bytes int) {
		pending += bytes
		if pending < stepBytes {
			return
		}
		s.bytesRead.Add(int64(pending))
		worked := time.Since(began)
		atFullRate := time.Duration(pending) * time.Second / bytesPerSecond
		syncx.Sleep(ctx, max(atFullRate-worked, min(restPerWork*worked, maxRest)))
		began, pending = time.Now(), 0
	}
}
