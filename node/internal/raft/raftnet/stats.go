package raftnet

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

// counters count the events of a Factory that tests cannot observe otherwise. They only rise.
type counters struct {
	dials, dialErrors       atomic.Uint64 // errors include dials without an address
	broken                  atomic.Uint64 // outgoing connections that ended other than by Close
	refused                 atomic.Uint64 // connections that either side refused for their hello
	malformed, panics       atomic.Uint64 // connections closed for their data, or for a panic
	sent, dropped           atomic.Uint64 // Raft messages
	sentChunks, takenChunks atomic.Uint64
}

// logInterval is the minimum interval between identical log messages about the same peer.
const logInterval = time.Minute

// maxLines bounds the size of a logLimiter, whose keys peers can influence. A full logLimiter is
// cleared.
const maxLines = 256

// A logLimiter keeps repeated messages from flooding the log. The zero value is ready to use.
type logLimiter struct {
	mu   sync.Mutex // guards last
	last map[string]time.Time
}

func (l *logLimiter) error(to hclog.Logger, msg string, pairs ...any) {
	l.log(to, hclog.Error, msg, pairs)
}
func (l *logLimiter) warn(to hclog.Logger, msg string, pairs ...any) {
	l.log(to, hclog.Warn, msg, pairs)
}
func (l *logLimiter) debug(to hclog.Logger, msg string, pairs ...any) {
	l.log(to, hclog.Debug, msg, pairs)
}

// log writes the line unless the same message with the same first pair was written within
// logInterval.
func (l *logLimiter) log(to hclog.Logger, level hclog.Level, msg string, pairs []any) {
	if level < to.GetLevel() {
		return
	}
	key := msg
	if len(pairs) > 1 {
		if s, ok := pairs[1].(string); ok {
			key += "\x00" + s
		}
	}
	now := time.Now()
	l.mu.Lock()
	at, seen := l.last[key]
	show := !seen || now.Sub(at) >= logInterval
	if show {
		if l.last == nil || len(l.last) >= maxLines {
			l.last = map[string]time.Time{}
		}
		l.last[key] = now
	}
	l.mu.Unlock()
	if show {
		to.Log(level, msg, pairs...)
	}
}
