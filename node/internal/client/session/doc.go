// Package session is the client side of sessions and grants: locks, permits, leaderships and job
// runs.
//
// Every write is made under a session and carries a sequence number, so the state machine applies a
// repeated write once. These invariants hold:
//
//   - A session's lease counts from before its renewal was sent, so the holder gives up before the
//     owner does.
//   - Local trust in a grant or session ends before its release is sent.
//   - An acquisition that is abandoned is undone in the background, so nothing stays held without a
//     handle.
//   - Shutdown does not end a session under which a callback still runs. It is left to expire.
//   - Shutdown waits until each grant of the program is released or DrainTimeout old.
//   - A renewal extends a session only after the grants that its reply shows as ended have ended here.
//
// A Manager has a node's sessions with one shard, and each Grant is attached to a Session. The node's
// Renewer renews all sessions, at the voters where possible and otherwise at the owners. A manager's
// noticeListener polls the owner for grant notices, which report forced releases and requests to
// release. These types share the invariants above, and therefore one package.
package session
