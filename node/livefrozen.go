package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// canceledGrace is like bridge.CanceledTimeoutGrace, for a context without a deadline. That context may
// belong to a signal, after which the program still serves requests for a while.
const canceledGrace = time.Minute

// A frozenValue is a Live value whose context has ended while its node is running.
type frozenValue struct {
	shard        *Shard
	key, warning string
	cause        error
	quietUntil   time.Time
	logged       atomic.Bool
}

// freeze notes that ctx, the context of a Live value, has ended. After a cancellation, Health names the
// value only if it is still used, because a value may belong to one request.
func freeze(ctx context.Context, s *Shard, key string) *frozenValue {
	f := &frozenValue{shard: s, key: key, cause: context.Cause(ctx)}
	f.warning = fmt.Sprintf("in shard %d, the Live value of key %.128q gets no more updates, because its context has ended", s.ID(), key)
	switch _, hasDeadline := ctx.Deadline(); {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		f.warn()
	case hasDeadline:
		f.quietUntil = time.Now().Add(bridge.CanceledTimeoutGrace)
		time.AfterFunc(bridge.CanceledTimeoutGrace, f.log)
	default:
		f.quietUntil = time.Now().Add(canceledGrace)
	}
	return f
}

func (f *frozenValue) quiet() bool {
	n := f.shard.n
	return time.Now().Before(f.quietUntil) || n.rt.Stopping() || n.stopping()
}

func (f *frozenValue) log() {
	if !f.quiet() && !f.logged.Swap(true) {
		f.shard.n.rt.Log.Warn("a Live value gets no more updates, because its context has ended: give Live a context that lasts as long as the value is used",
			"shard", f.shard.ID(), "key", f.key, "err", f.cause)
	}
}

// warn logs the value and names it in Health, unless its record already has a warning. Once
// the warning has ended, a later Load repeats it.
func (f *frozenValue) warn() {
	n := f.shard.n
	if f.quiet() {
		return
	}
	frozen := finding.Finding{Code: finding.LiveFrozen, Key: f.key, Text: f.warning}
	if n.rt.Findings.SetFor(bridge.EndedWarningTime, f.warning, frozen) {
		f.log()
	}
}
