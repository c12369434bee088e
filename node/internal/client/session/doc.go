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
//
// Sessions, grants and the listener for notices share these invariants and therefore one package.
package session
