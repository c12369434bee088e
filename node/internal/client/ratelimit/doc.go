// Package ratelimit implements package node/limit. Every node runs it, because any owner of a shard
// must serve that shard's buckets.
//
// These invariants hold:
//
//   - Tokens are granted only under a valid lease, from buckets that carry the ownership's token.
//   - A handover freezes the buckets before it copies them to the other voters.
//   - An ownership inherits only complete buckets whose token its own claim replaced. Otherwise the
//     buckets are lost, and it serves nothing until every earlier reservation is due.
//   - Time in transit refills no bucket, and a repeated request takes its tokens again. Both errors
//     allow less and never more.
//
// Callers do not retry on their own. They wait for one search per shard, and fail at once when that
// search is overdue. A node without buckets and callers runs no goroutine or timer for this package.
package ratelimit
