package router

import (
	"github.com/oarlock/oarlock/node/internal/client/retry"
	"github.com/oarlock/oarlock/node/internal/cluster/peer"
	"github.com/oarlock/oarlock/node/internal/shard/commit"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// maxWaitingReads limits the reads that wait for one shard's owner. docs/limits.md lists it.
const maxWaitingReads = 100_000

// A requestKind selects the requests that share a probe. An owner may serve one kind and not
// another, and a release must not wait behind a backlog of other requests.
type requestKind int

const (
	kindRead requestKind = iota
	kindWrite
	kindRelease
	kindLongPoll
	kindControl // the node's own questions
)

func kindOf(q *wire.OwnerRequest) requestKind {
	switch {
	case commit.IsRelease(q.GetOp()):
		return kindRelease
	case q.GetOp() != nil:
		return kindWrite
	case peer.IsLongPoll(q):
		return kindLongPoll
	case q.GetIdentify() != nil, q.GetBelongs() != nil:
		return kindControl
	}
	return kindRead
}

// enqueue returns the place in which q waits between its attempts. Only reads can be refused there.
// Writes and acquisitions have passed the limits in package base before their first attempt.
func (r *Router) enqueue(q *wire.OwnerRequest) retry.Request[requestKind] {
	kind := kindOf(q)
	place := r.retries.Begin(kind)
	place.Exempt = kind != kindRead
	return place
}
