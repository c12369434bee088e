package limit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
	"github.com/oarlock/oarlock/node/internal/client/gcra"
	"github.com/oarlock/oarlock/node/internal/client/ratelimit"
)

// ErrTooManyKeys means that there is no room for the bucket of another key. A shard holds 100,000
// buckets of one limiter and 250,000 in all. Full buckets do not count, and keys that have a bucket
// keep working.
var ErrTooManyKeys = ratelimit.ErrTooManyKeys

// A Rate describes a key's bucket.
type Rate struct {
	// Count is the number of tokens that are added, evenly spaced, in each period. It is 1 to 2^40.
	Count int
	// Per is the period. It must be positive, and at most ten years.
	Per time.Duration
	// Burst is the number of tokens in a full bucket, at most 2^40. Zero means Count.
	Burst int
}

// Options configure a Limiter. A nil pointer selects the defaults.
type Options struct {
	// Strict makes every bucket start empty after a crash of its owner, so that a crash grants
	// nothing. Use it for the quota of somebody else's API. By default, buckets start full.
	Strict bool
	// Fallback is the rate that each node allows a key by itself while the key's shard has no owner.
	// It does not apply to a call for more than its burst. Zero means no fallback, which Strict
	// requires.
	Fallback Rate
}

// A Result is the decision about one call.
type Result struct {
	// Allowed reports whether the tokens were taken. A refused call takes none.
	Allowed bool
	// Remaining is the number of tokens left in the bucket.
	Remaining int
	// RetryAfter is the time until the bucket has enough tokens for a refused call, unless other
	// calls take them. It is zero if the call was allowed.
	RetryAfter time.Duration
	// ResetAfter is the time until the bucket is full.
	ResetAfter time.Duration
	// Fallback reports that there was no owner, and that [Options.Fallback] decided.
	Fallback bool
}

// A Limiter applies one rate to each of any number of keys. It is safe for concurrent use, and need
// not be closed.
type Limiter struct {
	name  string
	burst int64
	log   hclog.Logger
	inner *ratelimit.Limiter
}

// New returns a limiter with a name of 1 to 1024 bytes. It stores nothing and does not block. An
// error reports all bad arguments, and matches [node.ErrInvalid].
//
// All limiters of a cluster that have the same name share their buckets. Their rates may differ, as
// they do during a rollout. Together they then allow at most the largest burst plus the highest rate.
// Two limits for one key therefore need two names. A node warns if it opens a name with a second rate.
func New(n *node.Node, name string, rate Rate, o *Options) (*Limiter, error) {
	o = cmp.Or(o, &Options{})
	c := ratelimit.Config{Name: name, Rate: rate.withDefaults(), Strict: o.Strict}
	var errs []error
	if n == nil {
		errs = append(errs, errors.New("the node is nil"))
	}
	if name == "" || len(name) > fsm.MaxName {
		errs = append(errs, fmt.Errorf("the name has %d bytes: give 1 to %d", len(name), fsm.MaxName))
	}
	if err := c.Rate.Validate(); err != nil {
		errs = append(errs, fmt.Errorf("the rate: %w", err))
	}
	if o.Fallback != (Rate{}) {
		c.Fallback = o.Fallback.withDefaults()
		if err := c.Fallback.Validate(); err != nil {
			errs = append(errs, fmt.Errorf("Options.Fallback: %w", err))
		}
		if o.Strict {
			errs = append(errs, errors.New("Options.Strict excludes Options.Fallback, which can exceed the limit"))
		}
	}
	if errs != nil {
		return nil, fmt.Errorf("new limiter %.64q: %w: %w", name, node.ErrInvalid, errors.Join(errs...))
	}
	return &Limiter{name: name, burst: c.Rate.Burst, log: n.Logger(), inner: bridge.Of(n).RateLimits.Limiter(c)}, nil
}

// Allow takes n tokens from the bucket of key, which may be any string, if the bucket has them. A
// refusal is not an error. With n = 0, Allow only reports the state of the bucket.
//
// Allow waits for a handover. If no owner answers for 500 ms, or for half the election timeout if
// that is longer, it applies [Options.Fallback] or returns [node.ErrNoQuorum]. Later calls do so at
// once, until an owner answers. The other errors are [ErrTooManyKeys], [node.ErrClosed], the cause of
// ctx, and [node.ErrInvalid] if n is negative or exceeds the burst.
func (l *Limiter) Allow(ctx context.Context, key string, n int) (Result, error) {
	if err := l.checkTokens(n); err != nil {
		return Result{}, err
	}
	r, err := l.inner.Allow(ctx, key, int64(n))
	return Result(r), l.wrap(err)
}

// Wait blocks until it has taken n tokens from the bucket of key. The callers on one node are served
// in order. Nodes take turns, and the node that has waited longest comes first. A node gets fewer turns
// if its round trip to the owner takes longer than the time between two tokens.
//
// Wait has no default deadline. Without an owner it applies [Options.Fallback], or keeps waiting. It
// returns the cause of ctx, [ErrTooManyKeys], [node.ErrClosed], or [node.ErrInvalid] if n is negative
// or exceeds the burst.
//
// Wait reserves tokens up to 100 ms before they are due. A call that is cancelled in that time loses
// its tokens, and on an exhausted key Wait comes before Allow. A call for more than 100 ms' worth of
// tokens can be starved by smaller calls of Allow, or of Wait on other nodes.
func (l *Limiter) Wait(ctx context.Context, key string, n int) error {
	if err := l.checkTokens(n); err != nil {
		return err
	}
	return l.wrap(l.inner.Wait(ctx, key, int64(n)))
}

func (l *Limiter) checkTokens(n int) error {
	if n < 0 || int64(n) > l.burst {
		return l.wrap(fmt.Errorf("%w: %d tokens: give 0 to the burst, %d", node.ErrInvalid, n, l.burst))
	}
	return nil
}

// wrap names the limiter in an error. It omits the key, which may be a credential.
func (l *Limiter) wrap(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("limiter %q: %w", l.name, err)
}

func (r Rate) withDefaults() gcra.Rate {
	return gcra.Rate{Count: int64(r.Count), Per: r.Per, Burst: int64(cmp.Or(r.Burst, max(r.Count, 1)))}
}
