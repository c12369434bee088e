package admission

// hotLead is the lead over all other keys together from which a key is hot.
const hotLead = 8

// maxLead lets a vote notice soon that a key has cooled down.
const maxLead = 32

// A keyVote finds a key with a majority of the calls that begin, by the Boyer-Moore vote. If such a
// key overloads its lane, the calls to other keys are exempt from the backlog rule, from shedding and from
// a flood's closure. They still wait in line, and are refused if that line is longer than their timeout.
// A vote is cheap enough for each write, and a flood's closure can copy it.
type keyVote struct {
	leader uint64
	lead   int
}

func (v *keyVote) vote(key uint64) {
	switch {
	case key == v.leader:
		v.lead = min(v.lead+1, maxLead)
	case v.lead > 0:
		v.lead--
	default:
		v.leader = key
	}
}

// isBystander reports whether another key is hot.
func (v *keyVote) isBystander(key uint64) bool { return v.lead >= hotLead && key != v.leader }

// isQuiet reports whether a key, with one more call, would run at most half as many of the lane's
// calls as the key of the mean call does. A mean over keys would let many keys with one long poll each hide
// a hot key. No key is quiet if the calls are spread evenly, as behind a shared database.
// Unlike a vote, the counts show where calls pile up even at several keys, or at a key with few arrivals.
// Only a handler's lane has counts, because all keys of a shard share one log.
func (l *lane) isQuiet(key uint64) bool {
	return len(l.byKey) > 0 && l.byKey[key]+1 <= l.squares/l.begunCalls()/2
}
