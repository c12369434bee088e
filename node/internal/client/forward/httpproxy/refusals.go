package httpproxy

import (
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

const (
	// refusalLifetime is how long a refusal affects later attempts.
	refusalLifetime = 2 * time.Second
	// recheckInterval is how often an attempt is sent although its probe was refused. The peer may
	// have replaced the handler that answers the probes.
	recheckInterval = time.Second
	// maxRefusedGroups bounds the memory for one peer's refusals.
	maxRefusedGroups = 4096
)

// refusals remembers what a peer has recently refused. The zero value is ready.
type refusals struct {
	mu      sync.Mutex         // guards the fields below
	handler string             // the ID of the peer's handler, or "" if there is none to probe
	last    time.Time          // of any refusal
	checked time.Time          // of the last refusal over HTTP, or the last recheck
	groups  map[uint64]refusal // by Route.Group
	backoff sharedBackoff      // between the attempts for all of these groups
}

type refusal struct {
	at   time.Time
	hint string
}

// add records a refusal over HTTP.
func (r *refusals) add(group uint64, handler, hint string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if now.Sub(r.last) > refusalLifetime || len(r.groups) >= maxRefusedGroups {
		r.groups, r.backoff = map[uint64]refusal{}, sharedBackoff{}
	}
	r.handler, r.last, r.checked, r.groups[group] = handler, now, now, refusal{now, hint}
}

// forget records that the peer has accepted a request. If it refused that group before, the next
// refused group may be tried at once.
func (r *refusals) forget(group uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, ok := r.groups[group]; ok {
		delete(r.groups, group)
		r.backoff = sharedBackoff{}
	}
}

// repeat returns the peer's recent refusal of a group, so that the caller need not ask the peer.
// After each backoff, one caller gets no refusal and tries the peer again.
func (r *refusals) repeat(group uint64) (hint string, refused bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	last, ok := r.groups[group]
	return last.hint, ok && time.Since(last.at) < refusalLifetime && !r.backoff.over(base.MaxPause)
}

// toProbe returns the handler to probe, or "".
func (r *refusals) toProbe() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.handler != "" && time.Since(r.last) > refusalLifetime {
		r.handler = ""
	}
	return r.handler
}

func (r *refusals) stopProbing() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.handler = ""
}

// probed records a refused probe, and reports whether the attempt should be sent anyway.
func (r *refusals) probed() (recheck bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last = time.Now()
	recheck = r.last.Sub(r.checked) >= recheckInterval
	if recheck {
		r.checked = r.last
	}
	return recheck
}

// A sharedBackoff is a backoff that many requests share. Nothing waits for it, because another node may
// become the owner meanwhile. The zero value is over.
type sharedBackoff struct {
	length time.Duration
	until  time.Time
}

// over reports whether the backoff has ended, and if so begins a longer one.
func (r *sharedBackoff) over(longest time.Duration) bool {
	if time.Now().Before(r.until) {
		return false
	}
	r.length = syncx.Backoff(r.length, base.FirstPause, longest)
	r.until = time.Now().Add(r.length)
	return true
}
