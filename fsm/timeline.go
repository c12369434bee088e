package fsm

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

const (
	// timelinePrecision limits the thinning of a timeline: it shortens an age by at most this
	// fraction. The value is part of the format.
	timelinePrecision = 100
	// maxMarkTime is 146 years, which keeps sums of ages from overflowing.
	maxMarkTime = math.MaxInt64 / 2
)

// A Timeline says by when a shard had reached its revisions and tokens. One MarkTime operation thus
// ages all records, all completed jobs and the history, however many there are.
//
// Its time is the sum of what successive owners have measured, so time without an owner does not
// count. Old marks are thinned, and their number grows with the logarithm of the shard's age. Every
// age is a lower bound as of the last mark. A timeline is empty before format 6.
type Timeline struct {
	marks []timeMark // times increase, and revisions and tokens never decrease
}

// A timeMark states that a revision and a token, and all earlier ones, existed at a time.
type timeMark struct {
	time     time.Duration
	revision Revision
	token    Token
}

// Timeline returns a copy of the shard's timeline. It waits for a running Apply.
func (m *Machine) Timeline() Timeline {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return Timeline{slices.Clone(m.state.timeline.marks)}
}

// NextMark returns a mark for the current state, without a time. The owner must read its clock after
// the call. NextMark waits for a running Apply.
func (m *Machine) NextMark() *fsmpb.MarkTime {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return &fsmpb.MarkTime{Revision: uint64(m.state.counters.revision), Token: uint64(m.state.counters.tokens)}
}

// End returns the time of the last mark, from which a new owner continues, or zero.
func (t Timeline) End() time.Duration { return t.last().time }

// RecordAge returns how much of a record's TTL has passed on the slowest permitted clock.
func (t Timeline) RecordAge(x Timed) time.Duration {
	measured := t.sinceFirst(func(m timeMark) bool { return m.revision >= x.Mod })
	return min(x.Age+measured/100*slowestClock, x.TTL)
}

// OlderThan returns the newest revision that is known to be older than age, or zero.
func (t Timeline) OlderThan(age time.Duration) Revision {
	young := sort.Search(len(t.marks), func(i int) bool { return t.End()-t.marks[i].time <= age })
	return Timeline{t.marks[:young]}.last().revision
}

func (t Timeline) sinceToken(token Token) time.Duration {
	return t.sinceFirst(func(m timeMark) bool { return m.token >= token })
}

// sinceFirst returns the time since the first mark that covers something, or zero if none does.
func (t Timeline) sinceFirst(covers func(timeMark) bool) time.Duration {
	i := sort.Search(len(t.marks), func(i int) bool { return covers(t.marks[i]) })
	if i == len(t.marks) {
		return 0
	}
	return t.End() - t.marks[i].time
}

func (t Timeline) hasBegun() bool { return len(t.marks) > 0 }

func (t Timeline) last() timeMark {
	if !t.hasBegun() {
		return timeMark{}
	}
	return t.marks[len(t.marks)-1]
}

// add appends a mark, and removes and returns the marks that are no longer needed. What a removed
// mark covered passes to the next mark, and so looks younger but never older.
func (t *Timeline) add(m timeMark) (removed []timeMark) {
	all := append(t.marks, m)
	t.marks = all[:1]
	for i := 1; i < len(all); i++ {
		if i+1 < len(all) && all[i].isRedundant(t.last(), all[i+1], m.time) {
			removed = append(removed, all[i])
		} else {
			t.marks = append(t.marks, all[i])
		}
	}
	return removed
}

// isRedundant reports whether the neighbours of a mark date its changes precisely enough.
func (m timeMark) isRedundant(previous, next timeMark, now time.Duration) bool {
	coversNothing := m.revision == previous.revision && m.token == previous.token
	return coversNothing || next.time-previous.time <= (now-next.time)/timelinePrecision
}

// follows reports whether m may come after previous in a timeline.
func (m timeMark) follows(previous timeMark) bool {
	return m.time > previous.time && m.revision >= previous.revision && m.token >= previous.token
}

// isWithin reports whether the shard has reached the mark. Otherwise future changes would seem old.
func (m timeMark) isWithin(c counters) bool {
	return m.time <= maxMarkTime && m.revision <= c.revision && m.token <= c.tokens
}

func (ab *applyBatch) markTime(x *fsmpb.MarkTime) *fsmpb.Result {
	m := timeMark{time.Duration(x.Time), Revision(x.Revision), Token(x.Token)}
	switch {
	case !m.isWithin(ab.state.counters):
		return invalid("the mark is ahead of the shard")
	case !m.follows(ab.state.timeline.last()):
		return status(fsmpb.Result_CONFLICT)
	}
	for _, old := range ab.state.timeline.add(m) {
		ab.delete(ab.gen.idKey(ab.key[:0], kindTimeMark, uint64(old.time)))
	}
	ab.val = appendTimeMark(ab.val[:0], m)
	ab.set(ab.gen.idKey(ab.key[:0], kindTimeMark, uint64(m.time)))
	return status(fsmpb.Result_OK)
}

func (l loader) timeMark(rest, value []byte) error {
	m, err := decodeTimeMark(rest, value)
	if err != nil {
		return err
	}
	t, c := &l.state.timeline, l.state.counters
	if c.version < 6 || !m.isWithin(c) || !m.follows(t.last()) {
		return fmt.Errorf("%w: time mark %+v after %+v at version %d", ErrCorrupt, m, t.last(), c.version)
	}
	t.marks = append(t.marks, m)
	return nil
}

func readTimeline(r pebble.Reader, gen generationPrefix) (t Timeline, err error) {
	err = eachBetween(r, gen.key(nil, kindTimeMark), gen.key(nil, kindTimeMark+1), func(suffix, value []byte) error {
		m, err := decodeTimeMark(suffix[1:], value)
		t.marks = append(t.marks, m)
		return err
	})
	return t, err
}

func appendTimeMark(b []byte, m timeMark) []byte {
	b = binary.AppendUvarint(append(b, layoutShort), uint64(m.revision))
	return binary.AppendUvarint(b, uint64(m.token))
}

func decodeTimeMark(key, value []byte) (timeMark, error) {
	at, _, err := parseNumbers(key, 1)
	if err != nil {
		return timeMark{}, err
	}
	r := newReader(value)
	m := timeMark{time.Duration(at), r.revision(), Token(r.uint())}
	return m, r.finish("time mark")
}
