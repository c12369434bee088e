package fsm

import (
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

// setPermits changes the total of a semaphore that is in use. Current holders keep their permits,
// so a smaller total takes effect as holders leave.
func (ab *applyBatch) setPermits(x *fsmpb.SetPermits) *fsmpb.Result {
	l := ab.state.locks[lockKey{fsmpb.Lock_LOCK, string(x.Name)}]
	switch {
	case l == nil:
		return status(fsmpb.Result_NOT_HELD)
	case l.permits == 0:
		return status(fsmpb.Result_MISMATCH)
	}
	ab.savePermits(l, x.Permits)
	ab.grantWaiters(l)
	return status(fsmpb.Result_OK)
}

// setValue changes the value that a grant shows.
func (ab *applyBatch) setValue(x *fsmpb.SetValue) *fsmpb.Result {
	c := ab.state.holder(x.Kind, x.Name, x.Token)
	if c == nil {
		return status(fsmpb.Result_NOT_HELD)
	}
	c.value = x.Value
	ab.markClaimant(c)
	for _, l := range c.locks {
		ab.emit(l.event(ValueChanged, c, 0))
	}
	return status(fsmpb.Result_OK)
}

// transfer hands a grant to the node's first eligible waiter, ahead of all other waiters. If there
// is none, it changes nothing.
func (ab *applyBatch) transfer(x *fsmpb.Transfer) *fsmpb.Result {
	c := ab.state.holder(x.Kind, x.Name, x.Token)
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
	ab.endClaimant(c, Transferred)
	c.session.removeClaimant(c)
	l.remove(c)
	l.remove(w)
	res := ab.makeHolder(w, status(fsmpb.Result_OK))
	ab.updateResult(w.session, w.seq, res)
	ab.grantWaiters(l)
	return res
}

// force ends a grant, or the lock-delay of a grant whose holder died. It also updates the cached
// result, so that a duplicate of the Lock is not given a grant that has ended.
func (ab *applyBatch) force(x *fsmpb.Force) *fsmpb.Result {
	c := ab.state.holder(x.Kind, x.Name, x.Token)
	if c == nil {
		if res := ab.endGrace(&fsmpb.EndGrace{Kind: x.Kind, Name: x.Name, Token: x.Token}); res.Status == fsmpb.Result_OK {
			return res
		}
		return status(fsmpb.Result_NOT_HELD)
	}
	ab.updateResult(c.session, c.seq, status(fsmpb.Result_CANCELLED))
	ab.removeClaimant(c, Forced)
	return status(fsmpb.Result_OK)
}

// requestRevoke marks the holders of a name and emits an event for each. That includes holders that
// were already marked, because they may have missed the earlier event.
func (ab *applyBatch) requestRevoke(x *fsmpb.RequestRevoke) *fsmpb.Result {
	l := ab.state.locks[lockKey{x.Kind, string(x.Name)}]
	if l == nil || len(l.holders) == 0 {
		return status(fsmpb.Result_NOT_HELD)
	}
	for _, c := range l.holders {
		if !c.revoke {
			c.revoke = true
			ab.markClaimant(c)
		}
		ab.emit(l.event(RevokeRequested, c, 0))
	}
	return status(fsmpb.Result_OK)
}

// markStarted records that the holder knows of its grant.
func (ab *applyBatch) markStarted(x *fsmpb.Started) *fsmpb.Result {
	c := ab.state.holder(x.Kind, x.Name, x.Token)
	if c == nil {
		return status(fsmpb.Result_NOT_HELD)
	}
	if !c.started {
		c.started = true
		ab.markClaimant(c)
		e := c.locks[0].event(HoldStarted, c, 0)
		e.Length, e.Graced = c.maxHold, c.grace > 0
		ab.emit(e)
	}
	return status(fsmpb.Result_OK)
}

// endGrace ends one lock-delay, which reopens the name unless it has another. If the operation has
// time left, endGrace records that time instead.
func (ab *applyBatch) endGrace(x *fsmpb.EndGrace) *fsmpb.Result {
	l := ab.state.locks[lockKey{x.Kind, string(x.Name)}]
	if l == nil {
		return status(fsmpb.Result_NOT_FOUND)
	}
	i, ok := slices.BinarySearchFunc(l.delays, Token(x.Token), delayByToken)
	if !ok {
		return status(fsmpb.Result_NOT_FOUND)
	}
	if d, left := l.delays[i], time.Duration(x.Left); left > 0 {
		if left < d.grace {
			d.grace = left
			ab.saveLockDelay(d)
		}
		return status(fsmpb.Result_OK)
	}
	l.delays[i].ended = true
	l.delays = removeAt(l.delays, i)
	ab.state.lockDelays.noteGone(1)
	ab.delete(ab.gen.namedKey(ab.key[:0], kindLockDelay, l.key, x.Token))
	ab.emit(Event{Kind: Reopened, Of: x.Kind, Token: Token(x.Token), Name: []byte(l.key.name)})
	ab.grantWaiters(l)
	return status(fsmpb.Result_OK)
}
