package owner

import (
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// HolderTTL is what a holder knows about its session's TTL in the log. A voter that has forgotten its
// promises assumes that TTL, so the holder must not trust a longer promise.
type HolderTTL struct {
	least, most time.Duration // bounds of the TTL in the log
	heard       fsm.Token     // the session's last log event that the holder knows
	wanted      time.Duration // by the last request to the owner
	loweredAt   time.Duration // when wanted last fell
	askedUntil  time.Duration // no request so far can give trust beyond this instant
}

// OpenedFor returns the state of a session whose opening was sent at sent.
func OpenedFor(id fsm.Token, ttl, sent time.Duration) HolderTTL {
	return HolderTTL{least: ttl, most: ttl, heard: id, wanted: ttl, askedUntil: sent + ttl}
}

// Longest returns the longest TTL that the log may have.
func (h *HolderTTL) Longest() time.Duration { return h.most }

// AskVoters returns the TTL for a renewal at the voters that is sent at now.
func (h *HolderTTL) AskVoters(want, now time.Duration) time.Duration {
	ttl := min(want, h.least)
	h.askedUntil = max(h.askedUntil, now+ttl)
	return ttl
}

// NeedsOwner reports whether a renewal at the owner is due, so that the log gets the TTL want.
func (h *HolderTTL) NeedsOwner(want, now time.Duration) bool {
	return want > h.least || want < h.most && h.askedUntil <= now+want
}

// AskOwner records a renewal at the owner that is sent at now. It returns the Heard token under which the
// log may shorten the TTL, or zero while the holder may trust more than this renewal grants.
func (h *HolderTTL) AskOwner(want, now time.Duration) fsm.Token {
	if want < h.wanted {
		h.loweredAt = now
	}
	h.wanted, h.least, h.most = want, min(h.least, want), max(h.most, want)
	if h.askedUntil > now+want {
		return 0
	}
	h.askedUntil = now + want
	return h.heard
}

// Logged records the answer to a renewal for the TTL asked, after which the log had ttl and heard.
func (h *HolderTTL) Logged(sent, asked, ttl time.Duration, heard fsm.Token) {
	if heard > h.heard {
		h.heard, h.most = heard, max(ttl, h.wanted)
	}
	if sent > h.loweredAt { // Otherwise a later request may still shorten the TTL.
		h.least = max(h.least, asked)
	}
}

// PromisedTTL returns the TTL that the log gets from a renewal that passes a session to the voters. The
// holder has asked for the TTL asked, and has named the log event heard.
//
// The event shows that the request was not overtaken, but only if the voters already keep the session.
// Until then an owner grants renewals in memory, which leave no event and may be for the whole TTL.
func PromisedTTL(logged fsm.Session, heard fsm.Token, asked time.Duration) time.Duration {
	if !logged.Promised {
		return max(logged.TTL, asked)
	}
	return fsm.Life{Heard: logged.Heard}.Resized(heard, logged.TTL, asked)
}
