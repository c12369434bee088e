package base

import (
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/base/timing"
)

// LongPoll limits how long an owner holds a long poll, so that the caller regularly learns that
// the node is still the owner.
const LongPoll = 5 * time.Second

// Bounds of the backoff between the attempts of a call.
const (
	FirstPause = 5 * time.Millisecond
	MaxPause   = 100 * time.Millisecond
)

// Timing returns the current timeouts. The result must not be modified.
func (rt *Runtime) Timing() *timing.Timings { return rt.timings.Load() }

// SetConditions adapts the timeouts to the conditions.
func (rt *Runtime) SetConditions(c timing.Conditions) {
	s := &rt.Config
	floors := timing.Timeouts{Election: s.ElectionTimeout, Lease: s.OwnerLease, SessionTTL: s.SessionTTL, Request: s.RequestTimeout, Stall: s.StallTimeout}
	rt.timings.Store(new(timing.For(floors, s.Ceilings, c)))
}

// Allow returns the timeout for a wait on another node, given the timeout that suits a calm cluster.
func (rt *Runtime) Allow(d time.Duration) time.Duration { return d + rt.Timing().Slack }

// AttemptTimeout returns the timeout for one attempt of a call.
func (rt *Runtime) AttemptTimeout() time.Duration { return rt.Timing().Attempt }

// MaxAttemptTimeout returns the timeout for slow attempts and for the node's own calls.
// RequestTimeout only says how long callers without a deadline wait, and may be too short for both.
func (rt *Runtime) MaxAttemptTimeout() time.Duration {
	return max(rt.Timing().Request, rt.Allow(DefaultRequestTimeout))
}

// NextTimeout returns the timeout for the next attempt after one that exceeded limit.
func (rt *Runtime) NextTimeout(limit time.Duration) time.Duration {
	return syncx.Backoff(limit, 0, max(rt.MaxAttemptTimeout(), limit))
}

// Delays before a failed callback of Own or Lead runs again.
const (
	minCallbackBackoff = 100 * time.Millisecond
	maxCallbackBackoff = 10 * time.Second
)

// CallbackBackoff is the delay before a failed callback runs again. The zero value is ready.
type CallbackBackoff time.Duration

// Next returns the delay after a run that started at began. The delay doubles with each failure,
// and starts over after a run that lasted long. Jitter shortens each delay by up to half.
func (b *CallbackBackoff) Next(began time.Time) time.Duration {
	if time.Since(began) > maxCallbackBackoff {
		*b = 0
	}
	*b = CallbackBackoff(syncx.Backoff(time.Duration(*b), minCallbackBackoff, maxCallbackBackoff))
	return syncx.Jitter(time.Duration(*b))
}
