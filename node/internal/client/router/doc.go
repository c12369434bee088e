// Package router gets a call to its shard's owner, on this node or another, and serves the calls
// that peers send here.
//
// A call is retried until an owner answers or its context ends. Retrying is safe because a write
// carries its session and sequence number. The router remembers whether any attempt may have been
// applied, and so tells ErrUnknown from ErrNoQuorum. A node that cannot reach the owner asks a peer
// to relay the call, for one hop at most. If it reaches no replica, a node without one relays.
// Small concurrent writes to one owner share a request.
//
// Calls that wait for an owner share a probe, through a retry.Queue. Renewals never wait there.
package router
