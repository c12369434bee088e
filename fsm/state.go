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
	claim         Claim
	waits         []claimWait // of the claimers before it, oldest first
	counters      counters
	sessions      map[Token]*session
	sessionsByAge tombstoneList[*session]  // by id, which is the order of creation
	nodes         map[string]*nodeSessions // by node
	nonces        map[[NonceSize]byte]*session
	locks         map[lockKey]*lock
	lockIndex     lockIndex                // the same locks, sorted
	timedHolds    tombstoneList[*claimant] // holders with a maxHold, by token
	lockDelays    tombstoneList[*lockDelay]
	jobs          map[string]*job
	retainedJobs  tombstoneList[*job] // completed jobs with a Keep, in order of completion
	passed        time.Duration       // lower bound on the time with an owner before the timeline
	timeline      Timeline
	cleared       []*clearedRange // ranges emptied by recent DeletePrefix operations
	cleanups      cleanupSet      // ended sessions whose records are not all removed
	records       recordCache
	filter        keyFilter
	ok            *fsmpb.Result // the result that all Unlocks share
}

// counters are the shard's scalar state, stored under one key. Apply never lowers version, tokens,
// revision or oldest.
type counters struct {
	version  uint32
	tokens   Token // the last one minted
	revision Revision
	oldest   Revision   // the first one whose history is kept, revision + 1 if there is none
	unswept  historyPos // the first compacted change that is still stored; zero if there is none
	cleanups uint32     // number of unfinished session cleanups
}

func (c counters) needSweep() bool { return c.unswept.rev != 0 || c.cleanups > 0 }

// firstStored returns the position at which the stored history begins.
func (c counters) firstStored() historyPos {
	if c.unswept.rev != 0 {
		return c.unswept
	}
	return historyPos{rev: c.oldest}
}

// nodeSessions lists the live sessions of one node, oldest first. It exists only while the node has
// a session. The sessions share the memory of name.
type nodeSessions struct {
	name     string
	sessions tombstoneList[*session]
}

// A session is a client's lease, with everything that ends together with it. It caches the result
// of each operation above low, so that a retry is not applied twice.
type session struct {
	id          Token
	node        string
	incarnation uint64
	ttl         time.Duration
	nonce       [NonceSize]byte
	keeper      keeper
	life        Life           // as last recorded: see lifeOf
	low         uint64         // acknowledged: results at or below are forgotten
	results     []cachedResult // by seq
	resultsBuf  []cachedResult // see growWindow
	openBatch   *resultBatch   // results from the current entry
	claimants   []claimantRef  // its holders and waiters, by seq
	ephemeral   int            // number of records attached to it
	ended       bool
	dirty       bool // to be written: see writeBehind
}

// A cachedResult is the stored result of one operation. The result is shared with readers and is
// immutable.
type cachedResult struct {
	seq uint64
	// A nil result stands for OK with only token and revision. Most results have that form and are
	// never read.
	result          *fsmpb.Result
	token, revision uint64
	batch           *resultBatch
}

// message returns the result in its protobuf form.
func (r cachedResult) message() *fsmpb.Result {
	if r.result != nil {
		return r.result
	}
	return &fsmpb.Result{Status: fsmpb.Result_OK, Token: r.token, Revision: r.revision}
}

func newState(version uint32, first Token) *state {
	return &state{
		counters:  counters{version: version, tokens: first, oldest: 1},
		sessions:  map[Token]*session{},
		nodes:     map[string]*nodeSessions{},
		nonces:    map[[NonceSize]byte]*session{},
		locks:     map[lockKey]*lock{},
		lockIndex: newLockIndex(),
		jobs:      map[string]*job{},
		ok:        status(fsmpb.Result_OK),
	}
}

// addSession adds a session. IDs only increase, so the session goes at the end.
func (st *state) addSession(s *session) {
	m := st.nodes[s.node]
	if m == nil {
		m = &nodeSessions{name: s.node}
		st.nodes[s.node] = m
	}
	s.node = m.name
	m.sessions.add(s)
	st.sessions[s.id] = s
	st.sessionsByAge.add(s)
	st.nonces[s.nonce] = s
}

// removeSessions drops sessions that have ended.
func (st *state) removeSessions(ended []*session) {
	for _, s := range ended {
		delete(st.sessions, s.id)
		delete(st.nonces, s.nonce)
		m := st.nodes[s.node]
		m.sessions.noteGone(1)
		if m.sessions.len() == 0 {
			delete(st.nodes, s.node)
		}
	}
	st.sessionsByAge.noteGone(len(ended))
}

func (s *session) isGone() bool { return s.ended }

// findResult returns the position of the result of seq, and whether there is one.
func (s *session) findResult(seq uint64) (int, bool) {
	if n := len(s.results); n == 0 || s.results[n-1].seq < seq {
		return n, false // the usual case: the newest operation
	}
	if i := seq - s.results[0].seq; i < uint64(len(s.results)) && s.results[i].seq == seq {
		return int(i), true // usually there are no gaps before it
	}
	return slices.BinarySearchFunc(s.results, seq, func(r cachedResult, seq uint64) int { return cmp.Compare(r.seq, seq) })
}
