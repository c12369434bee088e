package node

import (
	"sync"
	"time"

	"github.com/oarlock/oarlock/fsm"
)

// ages records when an owner first learned of each grant and waiter. The owner learns of them
// shortly after they enter the state machine.
type ages struct {
	mu sync.Mutex // guards m
	m  map[fsm.Token]map[uint64]age
}

type age struct {
	since   time.Duration
	granted bool // since is the time of the grant, not the start of the wait
	heard   bool // the holder has acknowledged the grant
}

func (a *ages) init() { a.m = map[fsm.Token]map[uint64]age{} }

// note records that an operation was queued or granted. The news that an operation was queued can
// arrive after its grant, in which case the grant's time is kept.
func (a *ages) note(k waitKey, granted bool, now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	of := a.ofLocked(k.session)
	if x := of[k.seq]; granted || !x.granted {
		of[k.seq] = age{now, granted, x.heard}
	}
}

// hear records that the holder acknowledged a grant. It is called before the holder uses the grant,
// possibly before the grant itself has been recorded.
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

// heard reports whether the holder has acknowledged a grant.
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

// since returns when the owner first learned that k was granted or, if granted is false, queued. It
// returns def if the time is unknown.
func (a *ages) since(k waitKey, granted bool, def time.Duration) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if x, ok := a.m[k.session][k.seq]; ok && x.granted == granted {
		return x.since
	}
	return def
}
