package admission

import "time"

// dispatchInterval is how often a lane looks for room, or for the end of its overload.
const dispatchInterval = 10 * time.Millisecond

func (q *Queue) hasRoomLocked(l *lane, d demand, now time.Time) bool {
	if q.policy.patience > 0 {
		q.markOverdueLocked(l, now)
	}
	if q.policy.limit == 0 { // See Updates.
		return l.running.cost == 0 || l.running.cost+d.cost <= l.contention.room
	}
	limit := q.limitLocked(l, d.cost, now)
	excess := l.running.cost + d.cost - limit/len(q.lanes)
	waits, _ := l.judge(d, now)
	switch {
	case waits:
		return false
	case l.running.cost == 0, excess <= 0, q.sharedLocked(l)+d.cost <= limit:
		return true
	case l.runsHandlers && l.movedAt.IsZero() && !q.scheduler.busy(now): // Nothing says yet that the handler is fast.
		return true
	}
	// Handlers that merely take long need no processor.
	return excess <= l.overdue.cost && q.waiting < crowdWaiters && !l.overloaded.recent(now)
}

// sharedLocked returns the running cost that counts against the limit for a lane.
func (q *Queue) sharedLocked(l *lane) int {
	if q.policy.serial {
		return l.running.cost
	}
	return q.running
}

func (q *Queue) markOverdueLocked(l *lane, now time.Time) {
	for t := l.running.first(); t != nil && now.Sub(t.began) >= q.patience(l, now); t = l.running.first() {
		t.moveTo(&l.overdue)
	}
}

// patience is longer in an overload or a busy process, which slow down even a fast handler.
func (q *Queue) patience(l *lane, now time.Time) time.Duration {
	if l.overloaded.recent(now) {
		return 4 * q.policy.patience
	}
	return q.policy.patience + min(8*q.scheduler.delay(now), 3*q.policy.patience)
}

func (q *Queue) startLocked(t *Ticket, now time.Time) {
	l := t.lane
	t.began = now
	t.moveTo(&l.running)
	l.keys.vote(t.key)
	calls := l.running.tickets.Len() + l.overdue.tickets.Len()
	t.start = start{shared: q.sharedLocked(l), calls: calls, cost: l.begun(), dropped: l.dropped, offered: l.offered, answered: l.answered, newest: l.newest}
	if calls > 1 {
		t.start.batch = l.batch
	}
}

// dispatchLocked starts the lane's calls for which there is room. If calls still wait afterwards,
// the lane has a running call, whose end leads here again.
func (q *Queue) dispatchLocked(l *lane, now time.Time) {
	defer q.flood.openIfRoom(l)
	for t := l.next(now); t != nil; t = l.next(now) {
		if !q.hasRoomLocked(l, t.demand, now) {
			q.scheduler.probe(now)
			q.revisitLocked(l, (*Queue).dispatchLocked)
			return
		}
		l.pressedIsNext = t.line != &l.pressed
		l.served += int64(t.cost)
		q.startLocked(t, now)
		t.wake()
	}
	if l.lingers(now) {
		q.revisitLocked(l, (*Queue).dispatchLocked)
		return
	}
	l.overloaded = miss{}
	if l.begun() == 0 {
		delete(q.lanes, l.id)
		if l.timer == nil {
			q.spare = l
		}
	}
}

// revisitLocked looks at the lane again soon, for the changes that come with time alone.
func (q *Queue) revisitLocked(l *lane, visitLocked func(*Queue, *lane, time.Time)) {
	if l.timer != nil {
		return
	}
	l.timer = time.AfterFunc(dispatchInterval, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		l.timer = nil
		if q.lanes[l.id] == l {
			visitLocked(q, l, time.Now())
		}
	})
}
