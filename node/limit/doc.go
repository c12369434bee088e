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
// receives.
//
// Node.Close, a restart of a shard's only replica and a restore count as crashes. So does a handover
// whose copy of the buckets takes more than three election timeouts. While nodes disagree about the
// burst or Strict, a crash can grant one extra burst even to the strict nodes.
//
// Buckets survive only a planned handover. Keep a quota that must survive any other change of owner,
// such as a monthly allowance, in a record.
//
// # Choosing keys
//
// Use a key that the client cannot choose, such as an authenticated account or an IP address without
// its port. A client that invents keys evades the limit and fills the table; see [ErrTooManyKeys]. An
// IPv6 client can choose any address in its network, so limit by the /64 prefix. Behind a proxy, take
// the address from the header that your proxy sets.
//
// # Somebody else's quota
//
// Set [Options.Strict], and call [Limiter.Wait]. One period can see Count plus Burst calls, so keep
// their sum below the quota. After a crash, all strict buckets of the shard start empty, even those
// of unused keys.
//
// # Changing a rate
//
// Deploy the new rate under the same name. Tokens that a key has used stay used, up to the new burst,
// so at worst the key starts with an empty bucket. Give each limit its own name, for example for each
// pricing plan, because a key that uses two rates under one name gets the higher rate.
//
// # Memory
//
// A bucket takes about 100 bytes, whatever the length of its key, and is dropped within 5 s after it
// has refilled. A node remembers a refusal until its RetryAfter, so a flood for one key does not
// reach the owner. The bounds of ErrTooManyKeys also apply to the refusals that a node remembers for
// each shard, and to all of its fallback buckets together.
package limit
