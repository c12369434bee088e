package fsm

import (
	"math"
	"time"
)

// eraBits is the number of low bits of a token that count within an era. The 11 bits above them are
// the era, which a restore or a forced repair raises; the top bit stays clear, so a token fits a
// signed 64-bit column.
const eraBits = 52

// A Token is a fencing token, which always strictly increases within a shard. The tokens of claims,
// sessions and grants come from one counter, so any two can be compared. Zero means no token.
type Token uint64

// FirstToken is the token before the first one of an era.
func FirstToken(era uint64) Token { return Token(era << eraBits) }

// Era is the era in which the token was minted.
func (t Token) Era() uint64 { return uint64(t) >> eraBits }

// A Revision counts the changes to a shard's config records. All changes of one operation share a
// revision. Zero precedes the first change.
type Revision uint64

// A Claim is a shard's last accepted claim, which says who may own the shard. The zero Claim means
// that there has been none. A Claim is comparable and has no pointers other than the Node string,
// so a model can copy it freely.
type Claim struct {
	Token       Token         // stamps every batch of the owner
	Node        string        // the owner's stored id
	Incarnation uint64        // of that node, when it claimed
	Term        uint64        // Raft term of the claim, or of the last one that kept the token
	Lease       time.Duration // how long a successor has to wait, unless Released
	Released    bool          // the owner released it; no batch is accepted until the next claim
}

// A ClaimRequest is the content of a claim's entry.
type ClaimRequest struct {
	Node        string
	Incarnation uint64
	Term        uint64
	Lease       time.Duration
	// Token of the claim that the claimer read before waiting; zero if none.
	Replaces Token
	Keep     bool          // the claimer's lease never expired, so it keeps its token
	Waited   time.Duration // lower bound on the time since the claimer applied that claim
}

// Accepts reports whether the shard accepts next as its claim. Three conditions must hold:
//
//   - The claimer has seen the last claim. Otherwise it waited for the wrong lease.
//   - The term is newer, or it is equal and the claim comes from the same process. Without the
//     second case, a leader whose lease expired could never own the shard again in its term.
//   - A token is kept only by the process that holds it.
func (c Claim) Accepts(next ClaimRequest) bool {
	same := c.Node == next.Node && c.Incarnation == next.Incarnation
	switch {
	case next.Replaces != c.Token:
		return false
	case next.Term < c.Term, next.Term == c.Term && !same:
		return false
	case next.Keep && (c.Token == 0 || c.Released || !same):
		return false
	}
	return true
}

// After returns the claim in force once next has been accepted. The token stays the same if next
// keeps it, and is minted otherwise.
func (c Claim) After(next ClaimRequest, minted Token) Claim {
	if next.Keep {
		c.Term, c.Lease = next.Term, next.Lease
		return c
	}
	return Claim{Token: minted, Node: next.Node, Incarnation: next.Incarnation, Term: next.Term, Lease: next.Lease}
}

// AcceptsStamp reports whether a batch stamped t may change the shard: only under the token of the
// current claim, and not after its release.
func (c Claim) AcceptsStamp(t Token) bool { return t != 0 && t == c.Token && !c.Released }

// SilenceAfterClaim returns the lower bound on a session's silence that a new owner can assume. A
// hot session may have been renewed in the former owner's memory until a moment ago, so the bound
// is zero. A cold session cannot have been, so the time for which the last claim stood is added.
// Repeated failovers therefore cannot keep a dead session alive forever.
func SilenceAfterClaim(hot bool, silence, waited, ttl time.Duration) time.Duration {
	if hot {
		return 0
	}
	limit := SessionLimit(ttl)
	silence, waited = max(silence, 0), max(waited, 0)
	if silence >= limit || waited >= limit-silence {
		return limit
	}
	return silence + waited
}

// A Life is what the log knows about a session's liveness, ordered by tokens from the shard's
// counter. It does not reflect renewals that an owner kept in memory.
type Life struct {
	// Heard is the token minted when the log last heard of the session, through its opening, a
	// renewal or a checkpoint.
	Heard Token
	// Silence is a lower bound on how long the session had been silent when that was recorded. Zero
	// means that the session was renewed then.
	Silence time.Duration
}

// IsHot reports whether the owner with that token may renew the session in memory, without a log
// entry.
func (l Life) IsHot(owner Token) bool { return owner != 0 && l.Heard > owner && l.Silence == 0 }

// Renewed is the life after a renewal in the log.
func (l Life) Renewed(minted Token) Life { return Life{Heard: minted} }

// Resized returns the session's TTL after a renewal that asks for another one, and that was proposed
// while Heard was heard. A renewal that was overtaken does not shorten the TTL, because the holder may
// have been granted a longer one since.
func (l Life) Resized(heard Token, ttl, asked time.Duration) time.Duration {
	if heard != l.Heard {
		return max(ttl, asked)
	}
	return asked
}

// Checkpointed returns the life after the owner records a silence, which it measured while Heard
// was heard. The session becomes cold, so its next renewal goes through the log. The silence is
// capped at the session's limit.
//
// Checkpointed returns false if the log has heard of the session since. That renewal was accepted
// after the silence was measured, whatever the order of the entries.
func (l Life) Checkpointed(heard, minted Token, silence, ttl time.Duration) (Life, bool) {
	if heard != l.Heard {
		return l, false
	}
	return Life{Heard: minted, Silence: min(max(silence, 0), SessionLimit(ttl))}, true
}

// Claimed returns the life after a claim that replaced the claim with token last. It must not be
// called for a claim that keeps its token.
//
// Every session becomes cold. A hot session may have been renewed in the former owner's memory
// until a moment ago, so nothing is known about its silence. A cold session cannot have been, so
// the time for which the last claim stood is added, and repeated failovers cannot keep a dead
// session alive forever. Nothing is added to a silence recorded under the last claim, because that
// silence may already include the same time.
func (l Life) Claimed(last Token, waited, ttl time.Duration) Life {
	if l.Heard > last {
		return l
	}
	return Life{Heard: l.Heard, Silence: SilenceAfterClaim(false, l.Silence, waited, ttl)}
}

// slowestClock is the lowest assumed rate of a clock, as a percentage of any other clock's rate.
// Clocks agree to within one per cent, and either of two may be the slower. So a wait for a
// duration on another clock is stretched by 1/0.99. A factor of 1.01 would fall short.
const slowestClock = 99

// Outlast is how long to wait on one clock so that d has passed on any other: d × 1/0.99, rounded
// up. It saturates instead of overflowing.
func Outlast(d time.Duration) time.Duration {
	d = max(d, 0)
	const lack = 100 - slowestClock
	more := d / slowestClock * lack
	if rest := d % slowestClock; rest != 0 {
		more += (rest*lack + slowestClock - 1) / slowestClock
	}
	if d > math.MaxInt64-more {
		return math.MaxInt64
	}
	return d + more
}

// SessionLimit returns the silence after which an owner may end a session. By then the TTL has
// passed on every clock.
func SessionLimit(ttl time.Duration) time.Duration { return Outlast(ttl) }
