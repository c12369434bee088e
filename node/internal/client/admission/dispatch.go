package admission

import "time"

const (
	// overdueCredit is the room that each overdue call adds while most calls succeed. Handlers that
	// merely take long thus soon run in any number.
	overdueCredit = 8
	// dispatchInterval is how often a lane looks for overdue calls, or for the end of its overload.
	dispatchInterval = 10 * time.Millisecond
)

func (q *Queue) hasRoomLocked(l *lane, cost int, now time.Time) bool {
	if q.policy.patience > 0 {
		q.markOverdueLocked(l, now)
	}
	if q.policy.serial {
		return l.running.cost == 0 || l.running.cost+cost <= q.window.limit
	}
	excess := l.running.cost + cost - q.window.limit/len(q.lanes)
	switch {
	case l.running.cost == 0, excess <= l.contention.room, q.running+cost <= q.window.limit:
		return true
	case q.policy.patience == 0, l.overloaded.recent(now), l.timeouts.many():
		return false
	case q.scheduler.busy(now):
		// If the handlers are usually fast, the overdue calls only wait for a processor.
		usuallyFast := q.window.light.get() > 0 && q.window.light.get() < q.policy.patience/2
		return !usuallyFast && q.waiting < crowdWaiters && excess <= l.overdue.cost
	case l.movedAt.IsZero(): // Nothing says yet that the handler is fast.
		return true
	}
	return excess <= overdueCredit*l.overdue.cost
}

func (q *Queue) markOverdueLocked(l *lane, now time.Time) {
	for t := l.running.first(); t != nil && now.Sub(t.began) >= q.patience(l, now); t = l.running.first() {
		if l.answers.queuesUp(t, now, q.policy.patience) {
			return
		}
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
	t.began = now
	t.moveTo(&t.lane.running)
	q.window.round.peak = max(q.window.round.peak, q.running)
}

// dispatchLocked starts the lane's calls for which there is room. If calls still wait afterwards,
// the lane has a running call, whose end leads here again.
func (q *Queue) dispatchLocked(l *lane, now time.Time) {
	defer q.flood.openIfRoom(l)
	for t := l.next(now); t != nil; t = l.next(now) {
		if !q.hasRoomLocked(l, t.cost, now) {
			q.window.round.limited = true
			if q.policy.patience > 0 {
				q.revisitLocked(l, (*Queue).dispatchLocked)
			}
			return
		}
		l.served += int64(t.cost)
		q.startLocked(t, now)
		t.wake()
	}
	if l.lingers(now) {
		q.revisitLocked(l, (*Queue).dispatchLocked)
		return
	}
	l.overloaded = miss{}
	if l.running.cost+l.overdue.cost == 0 {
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
