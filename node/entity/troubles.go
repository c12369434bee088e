package entity

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// What can be wrong with an entity. The texts omit errors, which may quote a state.
const (
	failingAlarm = "its alarm keeps failing"
	hungHandler  = "its handler has not returned, and blocks the key"
	lateHandlers = "its handlers keep running past their deadlines"
	fullReserve  = "the messages that it sends in answer to messages fill the backlog"
	// These texts take the receiver's kind and key.
	failingMessage = "its message to %s %.128q keeps failing"
	undeliverable  = "its messages to %s %.128q cannot be delivered: check that a node serves that kind"
)

const (
	// A handler hangs once it has run for hungAfter and for half of its time, or hungOverrun past its
	// deadline.
	hungAfter   = 30 * time.Second
	hungOverrun = 5 * time.Second

	maxTroubles       = 1000
	maxListedTroubles = 8
)

// A trouble is something that is wrong with an entity.
type trouble struct {
	tenure    *tenure // nil if the trouble outlasts the tenure
	key, what string
}

// troubles reports the entities of a server that are stuck, in the log and in the node's health.
type troubles struct {
	kind *kind
	some atomic.Bool // all is not empty

	mu  sync.Mutex // guards all and its elements
	all map[trouble]*episode
}

type episode struct {
	began    time.Time
	reported bool
	expiry   *time.Timer
}

func newTroubles(k *kind) *troubles { return &troubles{kind: k, all: map[trouble]*episode{}} }

func (inv *invocation) trouble(what string) trouble { return trouble{inv.t, inv.cell.key, what} }

// watch reports a handler that hangs, until end is called.
func (ts *troubles) watch(inv *invocation) (end func()) {
	limit := min(time.Until(inv.deadline), syncx.Never/2)
	timer := time.AfterFunc(min(limit+hungOverrun, max(hungAfter, limit/2)), func() { // Stops with the handler.
		hung := trouble{key: inv.cell.key, what: hungHandler}
		ts.note(hung, syncx.Never)
		<-inv.done.Done()
		ts.clear(hung)
	})
	return func() {
		timer.Stop()
		if time.Until(inv.deadline) <= 0 {
			ts.note(inv.trouble(lateHandlers), time.Minute)
		} else {
			ts.clear(inv.trouble(lateHandlers))
		}
	}
}

// note records an occurrence of a trouble, and reports a trouble that has lasted. The trouble ends if
// it does not occur again within the given time.
func (ts *troubles) note(t trouble, within time.Duration) { ts.noteSince(t, time.Now(), within) }

// noteSince is note for a trouble that began earlier.
func (ts *troubles) noteSince(t trouble, began time.Time, within time.Duration) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	e := ts.all[t]
	if e == nil {
		if t.tenure != nil && (len(ts.all) >= maxTroubles || t.tenure.steady.Err() != nil) {
			return
		}
		e = &episode{began: began, expiry: time.AfterFunc(within, func() { ts.clear(t) })}
		ts.all[t] = e
		ts.some.Store(true)
	}
	e.expiry.Reset(within)
	if !e.reported && (t.what == hungHandler || time.Since(e.began) >= overdueAfter) {
		e.reported = true
		ts.kind.log.Warn("an entity is stuck", "key", t.key, "reason", t.what)
		ts.kind.calls().Problems().Changed.Notify()
	}
}

func (ts *troubles) clear(t trouble) {
	if ts.some.Load() {
		ts.mu.Lock()
		defer ts.mu.Unlock()
		ts.clearLocked(t)
	}
}

func (ts *troubles) endTenure(ended *tenure) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for t := range ts.all {
		if t.tenure == ended {
			ts.clearLocked(t)
		}
	}
}

func (ts *troubles) clearLocked(t trouble) {
	if e := ts.all[t]; e != nil {
		e.expiry.Stop()
		delete(ts.all, t)
		ts.some.Store(len(ts.all) > 0)
		if e.reported {
			ts.kind.calls().Problems().Changed.Notify()
		}
	}
}

func (ts *troubles) list() (problems []string) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for t, e := range ts.all {
		if e.reported {
			problems = append(problems, fmt.Sprintf("entity %.128q of kind %q is stuck: %s", t.key, ts.kind.name, t.what))
		}
	}
	slices.Sort(problems)
	if more := len(problems) - maxListedTroubles; more > 0 {
		problems = append(problems[:maxListedTroubles], fmt.Sprintf("at least %d more entities of kind %q are stuck", more, ts.kind.name))
	}
	return problems
}
