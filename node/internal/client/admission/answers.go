package admission

import "time"

// queueingAnswers is the number of late answers in a row after which timeouts are blamed on a queue
// in the handler. Long polls time out too, but their answers come at any time.
const queueingAnswers = 8

// answers tells a handler that has a queue of its own, such as a mutex, from a handler that merely takes
// long. More calls at once help only the second kind.
type answers struct {
	last      time.Time
	lastBegan time.Time // the latest start of an answered call
	wereFast  bool      // an answer was fast, and the answers have not paused since
	late      int       // answers in a row that took more than half of their timeout
}

func (a *answers) add(t *Ticket, now time.Time, patience time.Duration) {
	took := now.Sub(t.began)
	a.wereFast = took < patience/2 || a.wereFast && now.Sub(a.last) < patience
	a.last = now
	if t.began.After(a.lastBegan) {
		a.lastBegan = t.began
	}
	a.late++
	if took < t.timeout/2 || t.timeLeft(now) < 0 { // A stream may outlast its timeout.
		a.late = 0
	}
}

// queuesUp reports whether a running call seems to wait behind earlier calls in a fast handler.
func (a *answers) queuesUp(t *Ticket, now time.Time, patience time.Duration) bool {
	overtaken := a.lastBegan.Sub(t.began) > patience/2
	return a.wereFast && now.Sub(a.last) < patience && !overtaken
}
