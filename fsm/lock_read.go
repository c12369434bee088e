package fsm

import (
	"strings"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// A Claimant is a holder of a lock, or a waiter if its Token is zero.
type Claimant struct {
	Session         Token
	Node            string // of the session
	Seq             uint64
	Token           Token
	Ticket          Token // position in the order of arrival, across all locks
	Mode            fsmpb.Lock_Mode
	Value           []byte        // must not be modified
	MaxHold         time.Duration // zero: no bound
	Grace           time.Duration // lock-delay if the holder dies; zero means none
	Started         bool          // the holder knows of its grant
	RevokeRequested bool
	Names           []string // all names if several were requested at once, else nil
}

// A LockState is the current state of a lock: its holders, and its waiters in order of arrival.
type LockState struct {
	Kind    fsmpb.Lock_Kind
	Name    string
	Permits uint32 // total of a semaphore; zero for other locks
	Holders []Claimant
	Waiters []Claimant
	Graces  []Grace // nothing is granted while there is one
}

// A Grace is a lock-delay. It keeps a name closed after the death of a holder that requested it,
// until an EndGrace with its token.
type Grace struct {
	Kind   fsmpb.Lock_Kind
	Name   string
	Token  Token // of the dead grant
	Length time.Duration
}

// A Hold is a grant, with the first of its names.
type Hold struct {
	Kind fsmpb.Lock_Kind
	Name string
	Claimant
}

// Result returns the remembered result of a session's operation. Once that has been acknowledged,
// the result says whether the operation now holds or waits for a lock. So a caller may acknowledge
// a QUEUED at once and still ask for the grant, but a later DONE is available only from Job.
//
// The result must not be modified. Result returns false if the operation is unknown or forgotten,
// or if its session has ended.
func (m *Machine) Result(id Token, seq uint64) (*fsmpb.Result, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.state.sessions[id]
	if s == nil {
		return nil, false
	}
	if i, ok := s.findResult(seq); ok {
		return s.results[i].message(), true
	}
	c := s.claimant(seq)
	switch {
	case c == nil:
		return nil, false
	case c.token == 0:
		return &fsmpb.Result{Status: fsmpb.Result_QUEUED}, true
	}
	res := &fsmpb.Result{Status: fsmpb.Result_OK, Token: uint64(c.token)}
	if k := c.locks[0].key; k.kind == fsmpb.Lock_JOB {
		res.Attempt = m.state.jobs[k.name].attempt
	}
	return res, true
}

// Holder returns the name's holder with the smallest token, or false if there is no holder.
func (m *Machine) Holder(kind fsmpb.Lock_Kind, name []byte) (Claimant, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	l := m.state.locks[lockKey{kind, string(name)}]
	if l == nil || len(l.holders) == 0 {
		return Claimant{}, false
	}
	return l.holders[0].view(), true
}

// WouldQueue reports whether a request would now have to wait for the first of its names.
func (m *Machine) WouldQueue(k *fsmpb.Lock) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	l := m.state.locks[lockKey{k.GetKind(), string(k.GetName())}]
	if l == nil || k.GetTry() {
		return false
	}
	return l.permits == k.GetPermits() && !l.isFree(k.GetMode())
}

// Blocker returns a holder of one of the names that a session's operation waits for. It returns
// false if the operation is not waiting, or if none of the names has a holder.
func (m *Machine) Blocker(id Token, seq uint64) (Claimant, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.state.sessions[id]
	if s == nil {
		return Claimant{}, false
	}
	c := s.claimant(seq)
	if c == nil || c.token != 0 {
		return Claimant{}, false
	}
	for _, l := range c.locks {
		if len(l.holders) > 0 {
			return l.holders[0].view(), true
		}
	}
	return Claimant{}, false
}

// Locks returns up to limit locks of a kind whose names begin with prefix and are greater than
// after, sorted by name and from one consistent view. A limit of zero or less means all. It scans
// no other locks.
func (m *Machine) Locks(kind fsmpb.Lock_Kind, prefix, after string, limit int) []LockState {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var views []LockState
	for l := range m.state.lockIndex.from(lockKey{kind, max(prefix, after)}, prefix) {
		pastPrefix := !strings.HasPrefix(l.key.name, prefix) && l.key.name > prefix
		full := limit > 0 && len(views) == limit
		if l.key.kind != kind || pastPrefix || full {
			break
		}
		if l.key.name > after && strings.HasPrefix(l.key.name, prefix) {
			views = append(views, l.view())
		}
	}
	return views
}

// Graced returns the grants with a Grace that a session received from a queue and whose tokens are
// greater than after. The owner announces these grants to the waiting callers.
func (m *Machine) Graced(id, after Token) []Claimant {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.state.sessions[id]
	if s == nil {
		return nil
	}
	var cs []Claimant
	for _, c := range s.claimants {
		if c.grace > 0 && c.token > after && c.ticket != c.token {
			cs = append(cs, c.view())
		}
	}
	return cs
}

// TimedHolds returns the grants that have a MaxHold, sorted by token. The owner times those that
// are Started. It scans no other grants.
func (m *Machine) TimedHolds() []Hold {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var holds []Hold
	for c := range m.state.timedHolds.all {
		k := c.locks[0].key
		holds = append(holds, Hold{Kind: k.kind, Name: k.name, Claimant: c.view()})
	}
	return holds
}

// Graces returns the current lock-delays, for the owner to time. It scans no other names.
func (m *Machine) Graces() []Grace {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var graces []Grace
	for d := range m.state.lockDelays.all {
		graces = append(graces, d.view())
	}
	return graces
}

func (l *lock) view() LockState {
	v := LockState{Kind: l.key.kind, Name: l.key.name, Permits: l.permits}
	for _, c := range l.holders {
		v.Holders = append(v.Holders, c.view())
	}
	for _, c := range l.waiters {
		v.Waiters = append(v.Waiters, c.view())
	}
	for _, d := range l.delays {
		v.Graces = append(v.Graces, d.view())
	}
	return v
}

func (c *claimant) view() Claimant {
	v := Claimant{Session: c.session.id, Node: c.session.node, Seq: c.seq, Token: c.token, Ticket: c.ticket, Mode: c.mode,
		Value: c.value, MaxHold: c.maxHold, Grace: c.grace, Started: c.started, RevokeRequested: c.revoke}
	if len(c.locks) > 1 {
		for _, l := range c.locks {
			v.Names = append(v.Names, l.key.name)
		}
	}
	return v
}

func (d *lockDelay) view() Grace {
	return Grace{Kind: d.lock.key.kind, Name: d.lock.key.name, Token: d.token, Length: d.grace}
}

// Grants returns the grants that a session holds, in the order of the operations that requested
// them. With seqs, it returns only the grants of those operations, and scans no others.
func (m *Machine) Grants(id Token, seqs ...uint64) (grants []Claimant) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.state.sessions[id]
	if s == nil {
		return nil
	}
	add := func(c *claimant) {
		if c != nil && c.token != 0 {
			grants = append(grants, c.view())
		}
	}
	for _, seq := range seqs {
		add(s.claimant(seq))
	}
	if len(seqs) == 0 {
		for _, r := range s.claimants {
			add(r.claimant)
		}
	}
	return grants
}
