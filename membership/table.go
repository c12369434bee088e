package membership

import (
	"bytes"
	"cmp"
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"
)

// A table holds everything that is known about members. memberlist calls it under its own locks, so
// its methods never block, make no callbacks, and hold the mutex only briefly.
type table struct {
	wake chan struct{} // capacity 1: notices or rivals were added
	name clusterName

	// mu guards all below. It is a leaf: nothing else is locked or called while it is held.
	mu        sync.Mutex
	self      claim
	meta      []byte // the encoded self
	spread    []byte // the record that memberlist is gossiping
	left      bool   // this node has left
	frozen    bool   // closed: nothing changes any more
	entries   map[string]*entry
	version   uint64 // raised by each visible change
	own       uint64 // version of the last change of this node
	changed   chan struct{}
	notices   []notice
	complaint map[string]struct{} // keys of the complaints already logged
	rivals    rivals              // other processes with this node's ID
	boots     map[string]boot     // the accepted process of each node
	stats     Stats
}

// An entry is a member other than this node.
type entry struct {
	claim
	meta    []byte    // the encoded claim
	up      bool      // according to memberlist, which believes any report of a death
	silent  bool      // it did not answer the last probe of ours
	since   time.Time // when it went down
	version uint64    // of the table, at the last visible change
	lives   lives
}

// A notice is something to log, once no lock is held.
type notice struct {
	text string
	args []any
}

func newTable(self claim, meta []byte) *table {
	return &table{
		wake:      make(chan struct{}, 1),
		self:      self,
		meta:      meta,
		entries:   make(map[string]*entry),
		version:   1,
		own:       1,
		changed:   make(chan struct{}),
		complaint: make(map[string]struct{}),
		boots:     make(map[string]boot),
	}
}

// state counts a member as failed only if gossip declared it dead and this node also got no answer.
// Otherwise one faulty member that hears nothing and declares everyone dead would briefly make all
// members look failed.
func (e *entry) state() State {
	switch {
	case !e.up && e.leaving:
		return Left
	case !e.up && e.silent:
		return Failed
	case !e.up || e.silent:
		return Suspect
	default:
		return Alive
	}
}

func (e *entry) member() Member {
	return Member{Record: e.Record.clone(), State: e.state(), Shaky: e.lives.shaky(time.Now())}
}

// vet checks a message that says that node name is alive. An error makes memberlist ignore the
// message. A newer record is stored at once, before memberlist updates its own state, because its
// address may be the only one that reaches the node. The message may be stale, so vet does not
// conclude that the node is up.
func (t *table) vet(name string, meta []byte) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.frozen {
		return ErrClosed
	}
	if name == t.self.ID {
		t.vetSelfLocked(meta)
		return nil // memberlist refutes wrong claims about this node
	}
	e := t.entries[name]
	if e != nil && bytes.Equal(e.meta, meta) && t.boots[name] == e.boot() {
		return nil
	}
	c, err := decode(name, meta)
	if err != nil {
		t.complainLocked(name, "cannot read a member's record", "member", short(name), "err", err)
		return err
	}
	if !t.self.accepts(c) {
		err := t.name.mismatch(c)
		t.refusedLocked(c.Addr, err)
		return err
	}
	if err := t.bootLocked(c.ID, c.boot()); err != nil {
		if errors.Is(err, errRival) {
			t.complainLocked("rivals "+c.ID, "two processes claim one member's id", "member", c.ID, "addr", c.Addr)
		}
		return err
	}
	switch {
	case e != nil:
		t.takeLocked(e, c, meta)
	case !t.roomLocked():
		t.complainLocked("full", "too many members, more are ignored", "limit", maxMembers, "member", name)
		return errFull
	}
	return nil
}

// vetSelfLocked checks what other nodes say about this node. Records of its earlier incarnations
// are normal, because peers remember them.
func (t *table) vetSelfLocked(meta []byte) {
	if bytes.Equal(meta, t.meta) {
		return
	}
	c, err := decode(t.self.ID, meta)
	if err != nil || c.Nonce == t.self.Nonce || c.Incarnation < t.self.Incarnation {
		return
	}
	t.complainLocked("rival "+strconv.FormatUint(c.Nonce, 16), "another process claims this node's id", "addr", c.Addr, "incarnation", c.Incarnation)
	if t.rivals.add(c.Record.clone(), time.Now()) {
		t.wakeLocked()
	}
}

// takeLocked replaces e's claim by c if c is newer, and says whether it did.
func (t *table) takeLocked(e *entry, c claim, meta []byte) bool {
	if !c.newer(e.claim) {
		return false
	}
	if c.Incarnation != e.Incarnation {
		e.lives.next(time.Now(), e.leaving || e.Leaves)
	}
	e.claim, e.meta = c, bytes.Clone(meta)
	t.touchLocked(e)
	return true
}

// heard is called when memberlist counts node name as up.
func (t *table) heard(name string, meta []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if name == t.self.ID {
		t.spread = bytes.Clone(meta)
		return
	}
	if t.frozen {
		return
	}
	c, err := decode(name, meta)
	if err != nil {
		return // vet has logged it
	}
	e := t.entries[name]
	if e == nil {
		e = &entry{claim: c, meta: bytes.Clone(meta), up: true, lives: lives{since: time.Now()}}
		t.entries[name] = e
		t.touchLocked(e)
		return
	}
	t.takeLocked(e, c, meta)
	if !e.up && c.Nonce == e.Nonce {
		e.up, e.silent = true, false
		t.touchLocked(e)
	}
}

// gone is called when memberlist counts node name as dead, or as having left.
func (t *table) gone(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.frozen {
		return
	}
	if name == t.self.ID {
		t.left = true
		t.touchSelfLocked()
		return
	}
	if e := t.entries[name]; e != nil && e.up {
		e.up, e.since = false, time.Now()
		t.touchLocked(e)
	}
}

// silent is called when node name did not answer a probe of ours.
func (t *table) silent(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[name]; e != nil && !e.silent && !t.frozen {
		e.silent = true
		t.touchLocked(e)
	}
}

// answered is called when node name answered a probe. A member that was declared dead must refute
// that before its answer counts.
func (t *table) answered(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[name]; e != nil && e.up && e.silent && !t.frozen {
		e.silent = false
		t.touchLocked(e)
	}
}

// setSelf replaces this node's own claim.
func (t *table) setSelf(c claim, meta []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.self, t.meta = c, meta
	t.touchSelfLocked()
}

// spreads reports whether memberlist is gossiping this node's current claim.
func (t *table) spreads() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return bytes.Equal(t.spread, t.meta)
}

// claim is a copy of this node's own claim.
func (t *table) claim() claim {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.self
	c.Record = c.Record.clone()
	return c
}

// encoded is this node's own claim as it is gossiped. It is never changed in place.
func (t *table) encoded() []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.meta
}

// freeze keeps the state as it is and wakes those who wait for a change.
func (t *table) freeze() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.frozen = true
	t.bumpLocked()
}

// touchLocked makes a change of e visible, touchSelfLocked one of this node.
func (t *table) touchLocked(e *entry) {
	t.bumpLocked()
	e.version = t.version
}

func (t *table) touchSelfLocked() {
	t.bumpLocked()
	t.own = t.version
}

func (t *table) bumpLocked() {
	t.version++
	close(t.changed)
	t.changed = make(chan struct{})
	t.wakeLocked()
}

// short bounds what is logged of a name that a peer sent.
func short(s string) string { return strings.ToValidUTF8(s[:min(len(s), 64)], "?") }

func byID(a, b Member) int { return cmp.Compare(a.ID, b.ID) }
