package fsm

import (
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// setPermits changes the total of a semaphore that is in use. Current holders keep their permits,
// so a smaller total takes effect as holders leave.
func (t *txn) setPermits(x *fsmpb.SetPermits) *fsmpb.Result {
	l := t.st.locks[lockKey{fsmpb.Lock_LOCK, string(x.Name)}]
	switch {
	case l == nil:
		return status(fsmpb.Result_NOT_HELD)
	case l.permits == 0:
		return status(fsmpb.Result_MISMATCH)
	}
	t.total(l, x.Permits)
	t.grant(l)
	return status(fsmpb.Result_OK)
}

// setValue changes the value that a grant shows.
func (t *txn) setValue(x *fsmpb.SetValue) *fsmpb.Result {
	c := t.st.holder(x.Kind, x.Name, x.Token)
	if c == nil {
		return status(fsmpb.Result_NOT_HELD)
	}
	c.value = x.Value
	t.markClaimant(c)
	for _, l := range c.locks {
		t.tell(l.event(ValueChanged, c, 0))
	}
	return status(fsmpb.Result_OK)
}

// transfer hands a grant to the node's first eligible waiter, ahead of all other waiters. If there
// is none, it changes nothing.
func (t *txn) transfer(x *fsmpb.Transfer) *fsmpb.Result {
	c := t.st.holder(x.Kind, x.Name, x.Token)
	switch {
	case c == nil:
		return status(fsmpb.Result_NOT_HELD)
	case len(c.locks) > 1:
		return invalid("the grant is of several names")
	}
	l := c.locks[0]
	i := slices.IndexFunc(l.waiters, func(w *claimant) bool {
		return w.session.node == x.Node && len(w.locks) == 1 && l.admits(w.mode, c)
	})
	if i < 0 {
		return status(fsmpb.Result_NOT_FOUND)
	}
	w := l.waiters[i]
	t.leave(c, Transferred)
	c.session.unrefer(c)
	l.remove(c)
	l.remove(w)
	res := t.hold(w, status(fsmpb.Result_OK))
	t.update(w.session, w.seq, res)
	t.grant(l)
	return res
}

// force ends a grant, or the lock-delay of a grant whose holder died. It also updates the
// remembered result, so that a duplicate of the Lock is not given a grant that has ended.
func (t *txn) force(x *fsmpb.Force) *fsmpb.Result {
	c := t.st.holder(x.Kind, x.Name, x.Token)
	if c == nil {
		if res := t.endGrace(&fsmpb.EndGrace{Kind: x.Kind, Name: x.Name, Token: x.Token}); res.Status == fsmpb.Result_OK {
			return res
		}
		return status(fsmpb.Result_NOT_HELD)
	}
	t.update(c.session, c.seq, status(fsmpb.Result_CANCELLED))
	t.drop(c, Forced)
	return status(fsmpb.Result_OK)
}

// requestRevoke marks the holders of a name and emits an event for each. That includes holders that
// were already marked, because they may have missed the earlier event.
func (t *txn) requestRevoke(x *fsmpb.RequestRevoke) *fsmpb.Result {
	l := t.st.locks[lockKey{x.Kind, string(x.Name)}]
	if l == nil || len(l.holders) == 0 {
		return status(fsmpb.Result_NOT_HELD)
	}
	for _, c := range l.holders {
		if !c.revoke {
			c.revoke = true
			t.markClaimant(c)
		}
		t.tell(l.event(RevokeRequested, c, 0))
	}
	return status(fsmpb.Result_OK)
}

// started records that the holder knows of its grant.
func (t *txn) started(x *fsmpb.Started) *fsmpb.Result {
	c := t.st.holder(x.Kind, x.Name, x.Token)
	if c == nil {
		return status(fsmpb.Result_NOT_HELD)
	}
	if !c.started {
		c.started = true
		t.markClaimant(c)
		e := c.locks[0].event(HoldStarted, c, 0)
		e.Length, e.Graced = c.maxHold, c.grace > 0
		t.tell(e)
	}
	return status(fsmpb.Result_OK)
}

// endGrace ends one lock-delay, which reopens the name unless it has another. If the operation has
// time left, endGrace records that time instead.
func (t *txn) endGrace(x *fsmpb.EndGrace) *fsmpb.Result {
	l := t.st.locks[lockKey{x.Kind, string(x.Name)}]
	if l == nil {
		return status(fsmpb.Result_NOT_FOUND)
	}
	i, ok := slices.BinarySearchFunc(l.closures, Token(x.Token), closureAt)
	if !ok {
		return status(fsmpb.Result_NOT_FOUND)
	}
	if c, left := l.closures[i], time.Duration(x.Left); left > 0 {
		if left < c.grace {
			c.grace = left
			t.keepClosure(c)
		}
		return status(fsmpb.Result_OK)
	}
	l.closures[i].over = true
	l.closures = without(l.closures, i)
	t.st.closed.noteGone(1)
	t.unset(t.sp.named(t.key[:0], kindClosure, l.key, x.Token))
	t.tell(Event{Kind: Reopened, Of: x.Kind, Token: Token(x.Token), Name: []byte(l.key.name)})
	t.grant(l)
	return status(fsmpb.Result_OK)
}
