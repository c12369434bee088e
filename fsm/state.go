package fsm

import (
	"cmp"
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// state is what the machine mirrors in memory: everything except the config records. It is loaded
// on open and restore, so that applying an entry reads the disk only for records.
type state struct {
	claim    Claim
	waits    []wait // of the claimers before it, oldest first
	counters counters
	sessions map[Token]*session
	order    tombstoneList[*session] // by id, which is the order of creation
	members  map[string]*member      // by node
	nonces   map[[NonceSize]byte]*session
	locks    map[lockKey]*lock
	names    ordered                  // the same locks, sorted
	timed    tombstoneList[*claimant] // holders with a maxHold, by token
	closed   tombstoneList[*closure]
	jobs     map[string]*job
	kept     tombstoneList[*job] // completed jobs with a Keep, in order of completion
	passed   time.Duration       // lower bound on the time with an owner
	emptied  []*emptied          // ranges emptied by recent DeletePrefix operations
	endings  endings             // ended sessions whose records are not all removed
	recent   recent              // config records
	ok       *fsmpb.Result       // the result that all Unlocks share
}

// counters are the shard's numbers.
type counters struct {
	version  uint32
	tokens   Token // the last one minted
	revision Revision
	oldest   Revision // the first one whose history is kept, revision + 1 if there is none
	unswept  place    // the first compacted change that is still stored; zero if there is none
	endings  uint32   // number of unfinished endings
}

func (c counters) needSweep() bool { return c.unswept.rev != 0 || c.endings > 0 }

// firstStored returns the place at which the stored history begins.
func (c counters) firstStored() place {
	if c.unswept.rev != 0 {
		return c.unswept
	}
	return place{rev: c.oldest}
}

// member is a node that has sessions. They share its name.
type member struct {
	name     string
	sessions tombstoneList[*session]
}

// session is one session. Its refs are its holds and places in queues.
type session struct {
	id          Token
	node        string
	incarnation uint64
	ttl         time.Duration
	nonce       [NonceSize]byte
	life        Life         // as last recorded: see lifeOf
	low         uint64       // acknowledged: results at or below are forgotten
	results     []remembered // by seq
	resultsRoom []remembered // see slideIn
	bundle      *bundle      // results from the current entry
	refs        []sessionRef // by seq
	ephemeral   int          // number of records attached to it
	ended       bool
	dirty       bool // to be written: see writeBehind
}

// remembered is the stored result of one operation. The result is shared with readers and is
// immutable.
type remembered struct {
	seq uint64
	// A nil result stands for OK with only token and revision. Most results have that form and are
	// never read.
	result          *fsmpb.Result
	token, revision uint64
	in              *bundle
}

// answer is the result.
func (r remembered) answer() *fsmpb.Result {
	if r.result != nil {
		return r.result
	}
	return &fsmpb.Result{Status: fsmpb.Result_OK, Token: r.token, Revision: r.revision}
}

func newState(version uint32, first Token) *state {
	return &state{
		counters: counters{version: version, tokens: first, oldest: 1},
		sessions: map[Token]*session{},
		members:  map[string]*member{},
		nonces:   map[[NonceSize]byte]*session{},
		locks:    map[lockKey]*lock{},
		names:    newOrdered(),
		jobs:     map[string]*job{},
		ok:       status(fsmpb.Result_OK),
	}
}

// add adds a session. IDs only increase, so the session goes at the end.
func (st *state) add(s *session) {
	m := st.members[s.node]
	if m == nil {
		m = &member{name: s.node}
		st.members[s.node] = m
	}
	s.node = m.name
	m.sessions.add(s)
	st.sessions[s.id] = s
	st.order.add(s)
	st.nonces[s.nonce] = s
}

// remove drops sessions that have ended.
func (st *state) remove(ended []*session) {
	for _, s := range ended {
		delete(st.sessions, s.id)
		delete(st.nonces, s.nonce)
		m := st.members[s.node]
		if m.sessions.noteGone(1); m.sessions.len() == 0 {
			delete(st.members, s.node)
		}
	}
	st.order.noteGone(len(ended))
}

func (s *session) isGone() bool { return s.ended }

// find is the position of the result of seq, and whether there is one.
func (s *session) find(seq uint64) (int, bool) {
	if n := len(s.results); n == 0 || s.results[n-1].seq < seq {
		return n, false // the usual case: the newest operation
	}
	if i := seq - s.results[0].seq; i < uint64(len(s.results)) && s.results[i].seq == seq {
		return int(i), true // usually there are no gaps before it
	}
	return slices.BinarySearchFunc(s.results, seq, func(r remembered, seq uint64) int { return cmp.Compare(r.seq, seq) })
}
