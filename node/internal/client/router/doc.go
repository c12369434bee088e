// Package router gets a call to its shard's owner, on this node or another, and serves the calls
// that peers send here.
//
// A call is retried until an owner answers or its context ends. Retrying is safe because a write
// carries its session and sequence number. The router remembers whether any attempt may have been
// applied, and so tells ErrUnknown from ErrNoQuorum. A node that cannot reach the owner asks a peer
// to relay the call, and that peer may use one more relay. Two searches run in the background: an
// ownerSearch finds a replica that reaches the owner, and a fallbackRoute finds another node if no
// replica answers. Small concurrent writes to one owner share a request.
//
// Calls that wait for an owner share a probe, through a retry.Queue. Renewals never wait there.
package router
