package entity

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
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
	// A handler is slow once it has run for slowHandlerAfter and for half of its time. It hangs once it
	// has run for hungOverrun past its deadline.
	slowHandlerAfter = 30 * time.Second
	hungOverrun      = 5 * time.Second

	maxProblems = 1000
)

// A problem is something that is wrong with an entity.
type problem struct {
	ownership *ownership // nil if the problem outlasts the ownership
	key, what string
	code      finding.Code
}

// problems reports the entities of a server that are stuck, in the log and in the node's health.
type problems struct {
	kind *kind
	some atomic.Bool // all is not empty

	mu  sync.Mutex // guards all and its elements
	all map[problem]*problemState
}

type problemState struct {
	began    time.Time
	reported bool
	expiry   *time.Timer
	attempts *base.Attempts // nil unless the problem is a failing handler
}

func newProblems(k *kind) *problems { return &problems{kind: k, all: map[problem]*problemState{}} }

// publish adds the problems to the node's findings, until remove is called.
func (ts *problems) publish() (remove func()) {
	// These failures are counted for the metrics. A second finding would only repeat that of list.
	for _, kind := range []base.WorkKind{base.WorkAlarm, base.WorkMessage} {
		bridge.Of(ts.kind.n).Runtime.Failures.Explain(kind, func(base.FailureSummary) string { return "" })
	}
	return ts.board().Add(ts.list)
}

func (ts *problems) board() *finding.Board { return &bridge.Of(ts.kind.n).Runtime.Findings }

func (inv *invocation) problem(code finding.Code, what string) problem {
	return problem{ownership: inv.t, key: inv.cell.key, what: what, code: code}
}

// watch reports a handler that is slow or hangs, until end is called.
func (ts *problems) watch(inv *invocation) (end func()) {
	hungCode, lateCode := codesOf(inv.work().Kind)
	limit := min(time.Until(inv.deadline), syncx.Never/2)
	untilHung := limit + hungOverrun
	untilSlow := min(untilHung, max(slowHandlerAfter, limit/2))
	timer := time.AfterFunc(untilSlow, func() { // Stops with the handler.
		if untilSlow == untilHung || !ts.reportRunning(inv, finding.EntitySlow, untilHung-untilSlow) {
			ts.reportRunning(inv, hungCode, syncx.Never)
		}
	})
	return func() {
		timer.Stop()
		if time.Until(inv.deadline) <= 0 {
			ts.note(inv.problem(lateCode, lateHandlers), time.Minute)
			return
		}
		ts.clear(inv.problem(finding.EntitySlow, lateHandlers))
		ts.clear(inv.problem(finding.EntityHung, lateHandlers))
	}
}

// codesOf returns the codes for a handler that hangs, and for handlers that keep returning late. Only calls lack other
// alerts. An alarm or a message becomes overdue if its handler hangs, and either succeeds or is retried if it is late.
func codesOf(kind base.WorkKind) (hung, late finding.Code) {
	switch kind {
	case base.WorkAlarm:
		return finding.AlarmHung, finding.EntitySlow
	case base.WorkMessage:
		return finding.MessageHung, finding.EntitySlow
	}
	return finding.EntityHung, finding.EntityHung
}

// reportRunning reports a handler until it returns, but at most for d.
func (ts *problems) reportRunning(inv *invocation, code finding.Code, d time.Duration) (hasReturned bool) {
	running := problem{key: inv.cell.key, what: hungHandler, code: code}
	ts.note(running, syncx.Never)
	defer ts.clear(running)
	syncx.SleepOrWake(context.Background(), inv.done.Done(), d)
	return syncx.IsClosed(inv.done.Done())
}

// note records an occurrence of a problem, and reports a problem that has lasted. The problem ends if
// it does not occur again within the given time.
func (ts *problems) note(t problem, within time.Duration) { ts.noteSince(t, time.Now(), within) }

// noteFailure is note for a handler that has failed and will be retried.
func (ts *problems) noteFailure(t problem, kind base.WorkKind, within time.Duration) {
	ts.note(t, within)
	failures, w := &bridge.Of(ts.kind.n).Runtime.Failures, base.Work{Kind: kind, Name: ts.kind.name, Key: t.key}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	e := ts.all[t]
	if e == nil {
		failures.Count(w)
		return
	}
	if e.attempts == nil {
		e.attempts = failures.Attempts(w)
	}
	e.attempts.Failed()
}

// noteSince is note for a problem that began earlier.
func (ts *problems) noteSince(t problem, began time.Time, within time.Duration) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	e := ts.all[t]
	if e == nil {
		if t.ownership != nil && (len(ts.all) >= maxProblems || t.ownership.steady.Err() != nil) {
			return
		}
		e = &problemState{began: began, expiry: time.AfterFunc(within, func() { ts.clear(t) })}
		ts.all[t] = e
		ts.some.Store(true)
	}
	e.expiry.Reset(within)
	if !e.reported && (t.what == hungHandler || time.Since(e.began) >= overdueAfter) {
		e.reported = true
		ts.kind.log.Warn("an entity is stuck", "key", t.key, "reason", t.what)
		ts.board().Changed.Notify()
	}
}

func (ts *problems) clear(t problem) {
	if ts.some.Load() {
		ts.mu.Lock()
		defer ts.mu.Unlock()
		ts.clearLocked(t)
	}
}

func (ts *problems) endOwnership(ended *ownership) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for t := range ts.all {
		if t.ownership == ended {
			ts.clearLocked(t)
		}
	}
}

func (ts *problems) clearLocked(t problem) {
	if e := ts.all[t]; e != nil {
		e.expiry.Stop()
		if e.attempts != nil {
			e.attempts.Reset()
		}
		delete(ts.all, t)
		ts.some.Store(len(ts.all) > 0)
		if e.reported {
			ts.board().Changed.Notify()
		}
	}
}

func (ts *problems) list() (all []finding.Finding) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for t, e := range ts.all {
		if e.reported {
			w := base.Work{Kind: base.WorkEntity, Name: ts.kind.name, Key: t.key}
			all = append(all, w.Finding(t.code, fmt.Sprintf("entity %.128q of kind %q is stuck: %s", t.key, ts.kind.name, t.what)))
		}
	}
	return finding.Limit(all, fmt.Sprintf("entities of kind %q are stuck", ts.kind.name))
}
