package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/oarlock/oarlock/fsm/fsmpb"
)

func (l loader) claimant(rest, value []byte) error {
	id, seq, err := parseNumbers(rest, 2)
	if err != nil {
		return err
	}
	c, keys, err := decodeClaimant(value)
	if err != nil {
		return err
	}
	c.seq, c.stored = seq, true
	c.session = l.state.sessions[Token(id)]
	if c.session == nil || seq == 0 {
		return fmt.Errorf("%w: claimant %d of session %d has no session or no sequence number", ErrCorrupt, seq, id)
	}
	if err := l.checkToken(max(c.ticket, c.token)); err != nil {
		return err
	}
	for _, key := range keys {
		k := l.state.getOrCreateLock(key.kind, []byte(key.name))
		c.locks = append(c.locks, k)
		if c.token != 0 {
			k.holders = append(k.holders, c)
		} else {
			k.waiters = append(k.waiters, c)
		}
	}
	if c.token != 0 && c.maxHold > 0 {
		l.state.timedHolds.add(c)
	}
	c.session.addClaimant(c)
	return nil
}

func (l loader) permits(rest, value []byte) error {
	name, err := parseName(rest)
	if err != nil {
		return err
	}
	n, err := decodePermits(value)
	l.state.getOrCreateLock(fsmpb.Lock_LOCK, []byte(name)).permits = n
	return err
}

func (l loader) lockDelay(rest, value []byte) error {
	key, token, err := parseNamedKey(rest)
	if err != nil {
		return err
	}
	grace, err := decodeLockDelay(value)
	if err != nil {
		return err
	}
	if token == 0 {
		return fmt.Errorf("%w: lock %q has a lock-delay without a token", ErrCorrupt, key.name)
	}
	k := l.state.getOrCreateLock(key.kind, []byte(key.name))
	d := &lockDelay{lock: k, token: Token(token), grace: grace}
	k.delays = append(k.delays, d) // in order of token, like the keys
	l.state.lockDelays.add(d)
	return l.checkToken(d.token)
}

func (l loader) job(rest, value []byte) error {
	name, err := parseName(rest)
	if err != nil {
		return err
	}
	j, _, err := decodeJob([]byte(name), value)
	if err != nil {
		return err
	}
	l.state.jobs[name] = j
	if j.keep > 0 {
		l.state.retainedJobs.add(j)
	}
	return l.checkToken(j.done)
}

// finish sorts the queues, whose order differs from key order, and validates them.
func (l loader) finish() error {
	for _, k := range l.state.locks {
		slices.SortFunc(k.holders, func(a, b *claimant) int { return cmp.Compare(a.token, b.token) })
		slices.SortFunc(k.waiters, func(a, b *claimant) int { return cmp.Compare(a.ticket, b.ticket) })
	}
	for _, k := range l.state.locks {
		if what := l.state.checkLock(k); what != "" {
			return fmt.Errorf("%w: lock %q of kind %d %s", ErrCorrupt, k.key.name, k.key.kind, what)
		}
	}
	l.state.timedHolds.sort(func(a, b *claimant) int { return cmp.Compare(a.token, b.token) })
	completions := map[Token]bool{}
	for _, j := range l.state.jobs {
		switch {
		case completions[j.done]:
			return fmt.Errorf("%w: job %q has the completion token of another job", ErrCorrupt, j.name)
		case j.passedAtDone > l.state.passed:
			return fmt.Errorf("%w: job %q was completed after %v of %v", ErrCorrupt, j.name, j.passedAtDone, l.state.passed)
		}
		completions[j.done] = j.done != 0
	}
	l.state.retainedJobs.sort(func(a, b *job) int { return cmp.Compare(a.done, b.done) })
	return nil
}

// checkLock describes what is impossible about a lock's state, or returns "" if it is valid.
func (st *state) checkLock(l *lock) string {
	for i, c := range l.holders {
		switch {
		case i > 0 && c.token == l.holders[i-1].token:
			return "is held twice under one token"
		case c.mode != l.holders[0].mode || c.mode == fsmpb.Lock_EXCLUSIVE && len(l.holders) > 1:
			return "has holders that exclude each other"
		}
	}
	for i, c := range l.waiters {
		if i > 0 && c.ticket == l.waiters[i-1].ticket {
			return "has two waiters with one ticket"
		}
	}
	for _, cs := range [][]*claimant{l.holders, l.waiters} {
		for _, c := range cs {
			if (c.mode == fsmpb.Lock_PERMIT) != (l.permits > 0) {
				return "is both mutex and semaphore"
			}
		}
	}
	switch j := st.jobs[l.key.name]; {
	case l.isIdle():
		return "has no holder, waiter or lock-delay"
	case len(l.waiters) > 0 && l.waiters[0].grantable():
		return "is free and has waiters"
	case l.key.kind != fsmpb.Lock_JOB:
	case len(l.holders) > 0 && j == nil, len(l.holders)+len(l.waiters) > 0 && j != nil && j.done != 0:
		return "has a holder or waiter that contradicts the job record"
	}
	return ""
}
