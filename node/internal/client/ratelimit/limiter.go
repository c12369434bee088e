package ratelimit

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/gcra"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// ErrTooManyKeys is limit.ErrTooManyKeys.
var ErrTooManyKeys = errors.New("too many keys")

// Config describes a limiter. Its rates must be valid, but Fallback may be zero.
type Config struct {
	Name           string
	Rate, Fallback gcra.Rate
	Strict         bool
}

// Result is limit.Result, which documents the fields.
type Result struct {
	Allowed    bool
	Remaining  int
	RetryAfter time.Duration
	ResetAfter time.Duration
	Fallback   bool
}

// A Limiter has no state of its own, so limiters with the same Config are interchangeable.
type Limiter struct {
	s      *Service
	config Config
	name   gcra.Name
	// variant also depends on the rates. It keeps a refusal at one rate from applying to another.
	variant gcra.Name
	calls   *callCounts
}

// Limiter returns a limiter. It does not block.
func (s *Service) Limiter(c Config) *Limiter {
	name := gcra.NameOf(c.Name)
	if first, found := s.rates.conflict(name, c.Rate); found {
		s.rt.Log.Warn("limiters with different rates share a name, so a key that uses both gets the higher rate: give each limit its own name",
			"name", c.Name, "first", fmt.Sprintf("%+v", first), "second", fmt.Sprintf("%+v", c.Rate))
	}
	return &Limiter{s: s, config: c, name: name, variant: gcra.NameOf(fmt.Sprint(c)), calls: s.counters.of(c.Name)}
}

// Allow implements limit.Limiter.Allow for a valid number of tokens.
func (l *Limiter) Allow(ctx context.Context, key string, tokens int64) (Result, error) {
	r, err := l.take(ctx, key, tokens, 0)
	l.calls[outcomeOf(r, err)].Add(1)
	return r, err
}

// take takes tokens from the shared bucket, or from the fallback bucket if there is no owner. If it
// reserves tokens, the result is allowed and RetryAfter is the time until they are due.
func (l *Limiter) take(ctx context.Context, key string, tokens int64, ahead time.Duration) (Result, error) {
	q := request{id: l.name.ID(key), rate: l.config.Rate, tokens: tokens, strict: l.config.Strict, ahead: ahead}
	d, err := l.takeShared(ctx, key, q)
	fallback := errors.Is(err, base.ErrNoQuorum) && l.ended(ctx) == nil && l.canFallBack(tokens)
	if fallback {
		q.rate = l.config.Fallback
		d, err = l.s.fallback.take(q, l.s.rt.Clock), nil
		l.s.scheduleSweep()
	}
	if err != nil {
		return Result{}, err
	}
	if d.status == wire.TakeResult_TOO_MANY_KEYS {
		return Result{}, fmt.Errorf("%w: a shard, like a node's fallback, holds %d buckets of one limiter and %d in all, until some have refilled",
			ErrTooManyKeys, gcra.MaxKeys, gcra.MaxBuckets)
	}
	r := Result{
		Allowed: d.status == wire.TakeResult_ALLOWED, Fallback: fallback,
		Remaining: int(d.bucket.Remaining(q.rate.Burst, d.at)), ResetAfter: max(d.bucket.FullAt()-d.at, 0),
	}
	switch {
	case !r.Allowed:
		r.RetryAfter = max(d.bucket.Delay(q.rate.Burst, tokens, d.at), 1)
	case tokens > 0:
		r.RetryAfter = d.bucket.Delay(q.rate.Burst, 0, d.at)
	}
	return r, nil
}

func (l *Limiter) takeShared(ctx context.Context, key string, q request) (decision, error) {
	s := l.s
	if s.allShards() == nil { // A node that has just been opened is usually about to join.
		syncx.SleepOrWake(ctx, s.joined, 2*s.timeout()-s.peers.Age())
	}
	if err := l.ended(ctx); err != nil {
		return decision{}, err
	}
	shards := s.allShards()
	if shards == nil {
		return decision{}, fmt.Errorf("%w: the node belongs to no cluster yet", base.ErrNoQuorum)
	}
	sh := shards[topology.ShardOf(key, len(shards)-1)]
	if d := sh.store.take(q); d.served() {
		return d, nil
	}
	copyID := q.id.Under(l.variant)
	// Only Wait asks maxAhead ahead, at a time that allows for the request's journey. The copy would still
	// refuse then.
	if d, ok := sh.refused.refuses(copyID, q, s.rt.Clock); ok && q.ahead < maxAhead {
		return d, nil
	}
	take := sh.route.take
	if l.canFallBack(q.tokens) {
		take = sh.route.takePromptly
	}
	d, err := take(ctx, q)
	if d.status == wire.TakeResult_REFUSED {
		sh.refused.remember(copyID, d)
		s.scheduleSweep()
	}
	return d, err
}

func (l *Limiter) canFallBack(tokens int64) bool { return max(tokens, 1) <= l.config.Fallback.Burst }

// ended returns an error if the node has stopped or ctx has ended.
func (l *Limiter) ended(ctx context.Context) error {
	switch {
	case l.s.rt.Ctx.Err() != nil:
		return l.s.rt.ClosedErr()
	case ctx.Err() != nil:
		return syncx.Cause(ctx)
	}
	return nil
}

func outcomeOf(r Result, err error) outcome {
	switch {
	case errors.Is(err, base.ErrNoQuorum):
		return noOwner
	case errors.Is(err, ErrTooManyKeys):
		return tooManyKeys
	case err != nil:
		return canceled
	case r.Fallback && r.Allowed:
		return fallbackAllowed
	case r.Fallback:
		return fallbackRefused
	case r.Allowed:
		return allowed
	}
	return refused
}
