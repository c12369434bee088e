package node

import (
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// ages are since when an owner knows of grants and waiters. It comes to know of them a moment after they are in the state machine.
type ages struct {
	mu sync.Mutex // guards m
	m  map[fsm.Token]map[uint64]age
}

type age struct {
	since   time.Duration
	granted bool // since it was granted, not since it waits
	heard   bool // somebody knows of the grant
}

func (a *ages) init() { a.m = map[fsm.Token]map[uint64]age{} }

// note is called when an operation was queued or granted. What waited is heard of late, maybe after its grant, which counts then.
func (a *ages) note(k waitKey, granted bool, now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	of := a.ofLocked(k.session)
	if x := of[k.seq]; granted || !x.granted {
		of[k.seq] = age{now, granted, x.heard}
	}
}

// hear is called before somebody takes a grant, which may be before note is.
func (a *ages) hear(k waitKey, now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	of := a.ofLocked(k.session)
	x := of[k.seq]
	if !x.granted {
		x.since = now
	}
	of[k.seq] = age{x.since, true, true}
}

func (a *ages) ofLocked(s fsm.Token) map[uint64]age {
	of := a.m[s]
	if of == nil {
		of = map[uint64]age{}
		a.m[s] = of
	}
	return of
}

// heard says whether somebody took a grant.
func (a *ages) heard(k waitKey) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.m[k.session][k.seq].heard
}

func (a *ages) forget(k waitKey) {
	a.mu.Lock()
	defer a.mu.Unlock()
	of := a.m[k.session]
	if delete(of, k.seq); len(of) == 0 {
		delete(a.m, k.session)
	}
}

func (a *ages) forgetSession(s fsm.Token) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.m, s)
}

// since is when the owner first knew that k was granted, or that it waits; def if it does not know.
func (a *ages) since(k waitKey, granted bool, def time.Duration) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if x, ok := a.m[k.session][k.seq]; ok && x.granted == granted {
		return x.since
	}
	return def
}
