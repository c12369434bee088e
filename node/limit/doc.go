// Package limit enforces rate limits across all nodes of a cluster.
//
//	l, err := limit.New(n, "api", limit.Rate{Count: 100, Per: time.Second, Burst: 20}, nil)
//	r, err := l.Allow(ctx, "acme", 1) // r.Allowed, r.Remaining, r.RetryAfter
//	err = l.Wait(ctx, "acme", 1)
//
// Each key has a token bucket in the memory of its shard's owner. A call costs one round trip at
// most, and no log entry. Every owner serves buckets, even if its program does not import this
// package.
//
// # Guarantees
//
// In any period, all nodes together get at most a key's burst plus its rate for that period. A
// handover takes the buckets along, so a rollout grants nothing extra. A crash of the owner loses the
// buckets, and may grant each key one extra burst unless [Options.Strict] is set. Whatever
// [Options.Fallback] allows is additional.
//
// A call that fails, or that is repeated after a broken connection, may use up tokens that nobody
// receives. docs/rate-limits.md is the guide.
package limit
