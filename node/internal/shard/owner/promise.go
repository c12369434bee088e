package owner

import (
	"slices"
	"time"
)

// A voter answers a renewal with a promise: it will not report the session as silent for one TTL. A
// holder trusts the promises of a majority, so a session needs no owner to stay alive.

// Promise returns when a voter's promises to a session end, after a renewal for ttl at now. A
// shorter TTL does not take back an earlier promise, which ends at until.
func Promise(until, now, ttl time.Duration) time.Duration { return max(until, now+Stretch(ttl)) }

// A Sighting says that this process had seen an index of the log committed by an instant.
type Sighting struct {
	Committed uint64
	At        time.Duration
}

// MembersSince returns an instant at which this process ran and a membership change was committed. The
// process has just read that membership, which a failover may have delayed.
func MembersSince(change uint64, s Sighting, now time.Duration) time.Duration {
	if s.At != 0 && change <= s.Committed {
		return s.At
	}
	return now
}

// PromiseLeft returns the time that a voter reports as left, which is negative after the end.
//
// since is the MembersSince of its current membership. An earlier process or the voters of
// an earlier membership may have made a promise just before then, for the TTL in the log.
func PromiseLeft(until, since, logged, now time.Duration) time.Duration {
	return Promise(until, since, logged) - now
}

// PromiseEnd converts the time that a voter reports as left to an instant on the clock that received
// the report. An end in the past is never too early, whatever the delay and the drift.
func PromiseEnd(received, left time.Duration) time.Duration { return received + left - left/100 }

// MayAnswer reports whether a replica may answer under a membership with all changes up to the index
// committed. Its log has at most one membership change after priorChange. If a majority answers, the
// membership was therefore at most one step behind when the request was sent, and majorities that are
// one step apart overlap.
func MayAnswer(committed, priorChange uint64) bool { return priorChange <= committed }

// A Voter identifies the source of an answer, and the membership under which it answered.
type Voter struct {
	Replica uint64
	Change  uint64 // Members.Change
	Voters  int    // number of voters in that membership
}

// A Promiser is a replica that has made a promise to a session. It has read some membership from a quorum
// since its start, so it has not forgotten a recall that it had applied before.
type Promiser struct {
	Voter                // only Replica is set unless the replica may answer as a voter
	Members     []uint64 // the voters of that membership
	Committed   uint64   // as for MayAnswer
	PriorChange uint64   // likewise
}

// countsUnder reports whether p's promise counts under the membership that reader has read. The replicas
// learn of a change at different times, so p need not have read the same membership.
func (p Promiser) countsUnder(reader Promiser) bool {
	if p.Voters > 0 && p.Change == reader.Change {
		return true
	}
	return slices.Contains(reader.Members, p.Replica) && MayAnswer(reader.Committed, p.PriorChange)
}

// Kept reports whether the holder may trust a renewal: a majority of one membership has promised. The
// reader of that membership must have promised too, because the others may have missed an earlier recall.
func Kept(promisers []Promiser) bool {
	for _, reader := range promisers {
		counted := make([]uint64, 0, 8)
		for _, p := range promisers {
			if p.countsUnder(reader) && !slices.Contains(counted, p.Replica) {
				counted = append(counted, p.Replica)
			}
		}
		if reader.Voters > 0 && 2*len(counted) > reader.Voters {
			return true
		}
	}
	return false
}

// An Answer says when the promises of a voter end.
type Answer struct {
	Voter
	End time.Duration
}

// MajorityEnd returns the earliest instant by which the promises of a majority have ended. ok is
// false unless a majority of one membership has answered.
func MajorityEnd(answers []Answer) (end time.Duration, ok bool) {
	for _, a := range answers {
		ended := make([]uint64, 0, 8)
		for _, b := range answers {
			if b.Change == a.Change && b.End <= a.End && !slices.Contains(ended, b.Replica) {
				ended = append(ended, b.Replica)
			}
		}
		if 2*len(ended) > a.Voters && (!ok || a.End < end) {
			end, ok = a.End, true
		}
	}
	return end, ok
}

// Silent reports whether the promises of a majority had ended when the owner asked. Promises that
// ended at different later instants prove nothing, because a renewal can pass between the answers.
func Silent(answers []Answer, asked time.Duration) bool {
	end, ok := MajorityEnd(answers)
	return ok && end <= asked
}

// Recalled returns the session once the owner's deadline also covers the voters' promises. end is the
// MajorityEnd of voters that had applied the recall, so no renewal that was sent after now is accepted.
func Recalled(s Session, asked, end, now time.Duration) Session {
	end = asked + Stretch(max(end-asked, 0)) // PromiseEnd can be early for an end in the future.
	s.Renewed = max(s.Renewed, min(end-Stretch(s.TTL), now))
	return s
}
