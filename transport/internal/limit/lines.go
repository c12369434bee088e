package limit

import (
	"sync"
	"time"
)

const (
	logInterval = time.Minute // one line for each key
	maxKeys     = 1024        // further keys within a minute are not logged
)

// Lines decides which events are logged, so that a port scanner or a misconfigured peer does not
// flood the log. The zero value is ready to use, and safe for concurrent use.
type Lines struct {
	mu    sync.Mutex // guards the fields below
	keys  map[string]*keyState
	swept time.Time // when expired keys were last removed
}

// A keyState counts the events of one key that were suppressed since its last log line.
type keyState struct {
	logged   time.Time
	unlogged int
}

// Note reports whether the event with this key is to be logged at time now, and how many such
// events were suppressed since the last line.
func (l *Lines) Note(key string, now time.Time) (unlogged int, log bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := l.keys[key]
	if last == nil {
		if len(l.keys) >= maxKeys && now.Sub(l.swept) >= time.Second {
			l.sweepLocked(now)
		}
		if len(l.keys) >= maxKeys {
			return 0, false
		}
		if l.keys == nil {
			l.keys = make(map[string]*keyState)
		}
		l.keys[key] = &keyState{logged: now}
		return 0, true
	}
	if now.Sub(last.logged) < logInterval {
		last.unlogged++
		return 0, false
	}
	unlogged = last.unlogged
	last.logged, last.unlogged = now, 0
	return unlogged, true
}

// sweepLocked drops the keys whose next event would be logged anyway.
func (l *Lines) sweepLocked(now time.Time) {
	l.swept = now
	for key, last := range l.keys {
		if now.Sub(last.logged) >= logInterval {
			delete(l.keys, key)
		}
	}
}
