package membership

import "time"

// Parameters for Member.Shaky.
const (
	shortLife  = time.Hour   // a process that lasts this long resets the crash count
	briefLife  = time.Minute // a process that leaves sooner counts like a crash
	spared     = 2           // consecutive crashes that are tolerated
	firstDoubt = time.Minute // time as shaky after the next crash; doubles with each further one
	doublings  = 5           // maximum number of doublings
)

// lives is the restart history of a member, as this node has seen it.
type lives struct {
	since   time.Time // when the current process was first seen
	crashes int       // earlier processes that crashed after a short life
	brief   int       // consecutive earlier processes that left after a brief life
}

func (t *table) age(id string) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[id]; e != nil {
		return time.Since(e.lives.since)
	}
	return 0
}

// next notes that a new process has started. left means that the previous one left gracefully.
func (l *lives) next(now time.Time, left bool) {
	if now.Sub(l.since) >= shortLife {
		l.crashes = 0
	} else if !left {
		l.crashes++
	}
	// A rolling restart stops a node once, whereas a restart loop disturbs as much as a crash loop.
	if now.Sub(l.since) >= briefLife {
		l.brief = 0
	} else if left {
		l.brief++
	}
	l.since = now
}

// shaky reports whether the current process is likely to end soon, like the previous ones.
func (l *lives) shaky(now time.Time) bool {
	ends := l.crashes + l.brief
	return ends > spared && now.Sub(l.since) < firstDoubt<<min(ends-spared-1, doublings)
}
