package ratelimit

import (
	"time"

	"github.com/oarlock/oarlock/node/internal/client/gcra"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// maxAhead is how long before they are due tokens can be reserved. Every node must use the same
// value, because an owner that starts without buckets waits this long.
const maxAhead = 100 * time.Millisecond

// A request asks for the tokens of one bucket. See wire.Take.
type request struct {
	id     gcra.ID
	rate   gcra.Rate
	tokens int64
	strict bool
	ahead  time.Duration
}

// A decision answers a request. The zero decision means that no owner was reached.
type decision struct {
	status wire.TakeResult_Status
	bucket gcra.Bucket
	at     time.Duration // by this node's clock
}

// served reports whether an owner made the decision.
func (d decision) served() bool { return d.hasBucket() || d.status == wire.TakeResult_TOO_MANY_KEYS }

func (d decision) hasBucket() bool {
	return d.status == wire.TakeResult_ALLOWED || d.status == wire.TakeResult_REFUSED
}

// apply decides the request against a table. A key that the table lacks has the bucket absent.
func (q request) apply(t *gcra.Table, absent gcra.Bucket, now time.Duration) decision {
	var next gcra.Bucket
	var ok bool
	if _, found := t.Get(q.id); found {
		next, ok = t.Take(q.id, q.rate, q.tokens, now, q.ahead, maxAhead)
	} else {
		next, ok = absent.Take(q.rate, q.tokens, now, q.ahead)
		if ok && q.tokens > 0 && !t.Put(q.id, next, now) {
			return decision{status: wire.TakeResult_TOO_MANY_KEYS, at: now}
		}
	}
	if !ok {
		return decision{wire.TakeResult_REFUSED, next, now}
	}
	return decision{wire.TakeResult_ALLOWED, next, now}
}

func (q request) encode(shard uint64) *wire.Take {
	id := q.id // Only the ID escapes to the heap.
	return &wire.Take{
		Shard: uint32(shard), Id: id[:], Tokens: q.tokens, Strict: q.strict, Ahead: int64(q.ahead),
		Count: q.rate.Count, Per: int64(q.rate.Per), Burst: q.rate.Burst,
	}
}

func decodeRequest(t *wire.Take) (q request, ok bool) {
	q = request{
		rate:   gcra.Rate{Count: t.GetCount(), Per: time.Duration(t.GetPer()), Burst: t.GetBurst()},
		tokens: t.GetTokens(), strict: t.GetStrict(), ahead: time.Duration(t.GetAhead()),
	}
	copy(q.id[:], t.GetId())
	return q, len(t.GetId()) == len(q.id) && q.rate.Validate() == nil &&
		q.tokens >= 0 && q.tokens <= q.rate.Burst && q.ahead >= 0 && q.ahead <= maxAhead
}

func (d decision) encode() *wire.TakeResult {
	r := &wire.TakeResult{Status: d.status}
	if d.hasBucket() {
		r.Bucket = encodeBucket(d.bucket, d.at)
	}
	return r
}

// decodeDecision returns the zero decision for a malformed result.
func decodeDecision(r *wire.TakeResult, now time.Duration) decision {
	d := decision{r.GetStatus(), decodeBucket(r.GetBucket(), now), now}
	if d.hasBucket() && !d.bucket.Valid(now) {
		return decision{}
	}
	return d
}

func encodeBucket(b gcra.Bucket, now time.Duration) *wire.Bucket {
	return &wire.Bucket{Used: b.Used, Age: int64(now - b.Since), Count: b.Count, Per: int64(b.Per)}
}

func decodeBucket(b *wire.Bucket, now time.Duration) gcra.Bucket {
	return gcra.Bucket{Used: b.GetUsed(), Since: now - time.Duration(b.GetAge()), Count: b.GetCount(), Per: time.Duration(b.GetPer())}
}
