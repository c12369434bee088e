package fsm

import (
	"slices"
	"time"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/fsm/internal/command"
)

// lock grants names at once or joins their queues. Locks are not reentrant: a session that asks
// again for a name it holds waits behind itself.
func (ab *applyBatch) lock(s *session, seq uint64, k *fsmpb.Lock) *fsmpb.Result {
	if k.Kind == fsmpb.Lock_JOB {
		if j := ab.state.jobs[string(k.Name)]; j != nil && j.done != 0 {
			return ab.completedResult(j)
		}
	}
	free := true
	for name := range command.LockNames(k) {
		l := ab.state.locks[lockKey{k.Kind, string(name)}]
		if l == nil {
			continue
		}
		if l.permits != k.Permits {
			return &fsmpb.Result{Status: fsmpb.Result_MISMATCH, Permits: l.permits}
		}
		free = free && l.isFree(k.Mode)
	}
	if k.Try && !free {
		return status(fsmpb.Result_HELD)
	}
	c := &claimant{
		session: s, seq: seq, mode: k.Mode, value: k.Value,
		maxHold: time.Duration(k.MaxHold), grace: time.Duration(k.Grace),
	}
	c.locks = c.inline[:0]
	for name := range command.LockNames(k) {
		c.locks = append(c.locks, ab.state.getOrCreateLock(k.Kind, name))
	}
	ab.savePermits(c.locks[0], k.Permits)
	s.addClaimant(c)
	switch {
	case free && k.Kind == fsmpb.Lock_JOB:
		return ab.makeHolder(c, status(fsmpb.Result_OK))
	case free:
		return ab.makeHolder(c, ab.okResult())
	}
	c.ticket = ab.nextToken()
	for _, l := range c.locks {
		l.waiters = append(l.waiters, c)
	}
	ab.markClaimant(c)
	return status(fsmpb.Result_QUEUED)
}

// unlock frees exactly the grant with that token. Any caller that knows the token may do so.
func (ab *applyBatch) unlock(u *fsmpb.Unlock) *fsmpb.Result {
	c := ab.state.holder(u.Kind, u.Name, u.Token)
	if c == nil {
		return status(fsmpb.Result_NOT_HELD)
	}
	ab.removeClaimant(c, Unlocked)
	return ab.state.ok
}

// cancelLock undoes a Lock operation of the session. If the Lock has not arrived, cancelLock
// records a cancelled result for it, so that a late copy cannot create a hold that nobody knows of.
func (ab *applyBatch) cancelLock(s *session, seq uint64) *fsmpb.Result {
	if c := s.claimant(seq); c != nil {
		outcome := fsmpb.Result_REMOVED
		if c.token != 0 {
			outcome = fsmpb.Result_RELEASED
		}
		ab.removeClaimant(c, Cancelled)
		ab.updateResult(s, seq, status(fsmpb.Result_CANCELLED))
		return status(outcome)
	}
	if _, seen := s.findResult(seq); seen || seq <= s.low {
		return status(fsmpb.Result_NOT_HELD)
	}
	ab.cacheResult(s, seq, status(fsmpb.Result_CANCELLED))
	return status(fsmpb.Result_UNSEEN)
}

// removeClaimant removes a claimant from its locks and its session, and grants what that frees.
func (ab *applyBatch) removeClaimant(c *claimant, reason Reason) {
	ab.endClaimant(c, reason)
	c.session.removeClaimant(c)
	for _, l := range c.locks {
		l.remove(c)
	}
	for _, l := range c.locks {
		ab.grantWaiters(l)
	}
}

// endClaimant ends a holder or waiter. The caller removes the claimant from its locks and its
// session.
func (ab *applyBatch) endClaimant(c *claimant, reason Reason) {
	c.gone = true
	ab.deleteClaimant(c)
	if c.token == 0 {
		return
	}
	if c.maxHold > 0 {
		ab.state.timedHolds.noteGone(1)
	}
	for _, l := range c.locks {
		ab.emit(l.event(Freed, c, reason))
		if l.key.kind == fsmpb.Lock_JOB && reason == Cancelled {
			ab.undoAttempt(l.key.name)
		}
		if reason == Expired && c.grace > 0 {
			ab.startLockDelay(l, c)
		}
	}
}

// grantWaiters grants a lock to the head of its queue as long as that is possible. The queue holds
// only living sessions, because a session that ends leaves all queues before anything is granted.
func (ab *applyBatch) grantWaiters(l *lock) {
	for len(l.waiters) > 0 && l.waiters[0].grantable() {
		c := l.waiters[0]
		for _, k := range c.locks {
			k.popWaiter()
		}
		ab.updateResult(c.session, c.seq, ab.makeHolder(c, status(fsmpb.Result_OK)))
	}
	if l.isIdle() && ab.state.locks[l.key] == l {
		delete(ab.state.locks, l.key)
		ab.state.lockIndex.remove(l)
		ab.savePermits(l, 0)
	}
}

// makeHolder makes a claimant a holder under a new token, and fills in res, its operation's result.
func (ab *applyBatch) makeHolder(c *claimant, res *fsmpb.Result) *fsmpb.Result {
	c.token = ab.nextToken()
	if c.ticket == 0 {
		c.ticket = c.token
	}
	res.Token = uint64(c.token)
	for _, l := range c.locks {
		l.holders = append(l.holders, c)
		ab.emit(l.event(Granted, c, 0))
		if l.key.kind == fsmpb.Lock_JOB {
			res.Attempt = ab.addAttempt(l.key.name)
		}
	}
	if c.maxHold > 0 {
		ab.state.timedHolds.add(c)
	}
	ab.markClaimant(c)
	return res
}

// savePermits sets the number of permits of a semaphore. Zero means that the lock is no longer a
// semaphore.
func (ab *applyBatch) savePermits(l *lock, permits uint32) {
	if l.permits == permits {
		return
	}
	l.permits = permits
	key := append(ab.gen.key(ab.key[:0], kindPermits), l.key.name...)
	if permits == 0 {
		ab.delete(key)
		return
	}
	ab.val = appendPermits(ab.val[:0], permits)
	ab.set(key)
}

// startLockDelay starts the lock-delay of a name after the death of a holder.
func (ab *applyBatch) startLockDelay(l *lock, c *claimant) {
	d := &lockDelay{lock: l, token: c.token, grace: c.grace}
	i, _ := slices.BinarySearchFunc(l.delays, c.token, delayByToken)
	l.delays = slices.Insert(l.delays, i, d)
	ab.state.lockDelays.add(d)
	ab.saveLockDelay(d)
	e := l.event(Closed, c, 0)
	e.Length = c.grace
	ab.emit(e)
}

// saveLockDelay writes a lock-delay.
func (ab *applyBatch) saveLockDelay(d *lockDelay) {
	ab.val = appendLockDelay(ab.val[:0], d.grace)
	ab.set(ab.gen.namedKey(ab.key[:0], kindLockDelay, d.lock.key, uint64(d.token)))
}

// event returns an event about a claimant of the lock.
func (l *lock) event(k EventKind, c *claimant, reason Reason) Event {
	return Event{Kind: k, Of: l.key.kind, Reason: reason, Session: c.session.id, Seq: c.seq, Token: c.token, Name: l.name}
}
