package work

import (
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// outagePatience is how long a loop that used to work takes its failures for an outage, beside idle peers.
const outagePatience = 3 * time.Minute

// A Verdict takes the place of Runs for a unit of a loop. A loop knows the results of its calls, so its unit
// proves nothing by lasting. Only one goroutine may use a Verdict at a time.
type Verdict struct {
	set  *Set
	unit uint64
	runs Runs // zero while the unit does not count
}

// Verdict returns the verdict on a unit, which is pending at first. The caller must call Withdraw in the end.
func (s *Set) Verdict(unit uint64) *Verdict {
	v := &Verdict{set: s, unit: unit}
	v.Suspend()
	return v
}

// NoteFailedCall notes that a loop's function has failed for a key or has put a key off, as opposed to a failure of
// the listing. See Monitor.CheckBlame.
func (s *Set) NoteFailedCall() { s.callFailed.Store(true) }

// Worked notes that the unit's work has just succeeded.
func (v *Verdict) Worked() {
	v.set.worked.Store(true)
	v.enter(lasting)
}

// Assume notes that the unit has no work left in its round, and no sign of a fault. The unit counts as working, but
// does not prove that the loop works on this node now.
func (v *Verdict) Assume() { v.enter(finished) }

// Suspend makes the verdict pending again. The unit neither works nor fails, but the gate waits for it.
func (v *Verdict) Suspend() { v.enter(young) }

func (v *Verdict) enter(next state) {
	v.update(func(c *callback, now time.Time) {
		c.state = next
		c.began = now.Sub(c.set.created)
	})
}

// Failed notes the failure of a call that began at the given time, and for which its key may not be to blame.
func (v *Verdict) Failed(began time.Time) {
	v.update(func(c *callback, now time.Time) {
		next := &streak{since: began, lastBegan: began, lastEnded: now}
		if c.state == failing {
			next.since = c.streak.since
		}
		c.state = failing
		c.streak = next
		syncx.Wake(c.set.failed)
	})
}

// Withdraw makes the unit count neither as working nor as failing, until the next result.
func (v *Verdict) Withdraw() {
	v.enter(young) // Close would take an assumed success for proof.
	v.runs.Close()
}

func (v *Verdict) update(change func(c *callback, now time.Time)) {
	if v.runs.callback == nil {
		v.runs = v.set.Track(base.Runs{}, v.unit, v.unit)
	}
	v.runs.update(change)
}

// witnessWindow returns how recently a peer's keys must have worked to show that this node is at fault, or zero
// for any time.
//
// A peer that has finished its round calls nothing, and so still looks fine during an outage. Its success counts
// only if it came after the failures began here. That condition is dropped for a process in which the loop has never
// worked, because that process is probably a broken release. It is also dropped after outagePatience, because a nightly
// round must not wait for a whole day on a node that has a fault of its own.
func (s *Set) witnessWindow(e evidence) time.Duration {
	if s.name.Kind != base.WorkLoop || !s.worked.Load() {
		return 0
	}
	window := outagePatience
	for _, k := range e.keys.filter(key.fails) {
		window = min(window, e.now.Sub(k.streak.since))
	}
	if window == outagePatience {
		return 0
	}
	return window
}
