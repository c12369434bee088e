package work

import (
	"context"
	"slices"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A callback is the record of one callback for a key. The mutex of its set guards it.
type callback struct {
	key     // its state is never lasting, which depends on the time
	running bool
	// doubtedUntil keeps the key from counting as working merely because another of its callbacks, which
	// was failing, is the first to leave the node.
	doubtedUntil time.Time
}

// at describes the callback, if runs must last for at least proof.
func (c *callback) at(now time.Time, proof time.Duration) key {
	k := c.key
	if c.running && now.Sub(c.began) >= max(proof, c.streak.proof()) {
		k.state = lasting
	}
	if k.works() && now.Before(c.doubtedUntil) {
		k.state = young
	}
	return k
}

// worst describes a key by its callbacks.
func worst(callbacks []*callback, now time.Time, proof time.Duration) (found key) {
	for _, c := range callbacks {
		if k := c.at(now, proof); k.state >= found.state {
			found = k
		}
	}
	return found
}

// Runs follows the successive runs of one callback, for the node's failures and for a set. Only one
// goroutine may use it at a time.
type Runs struct {
	failures base.Runs
	set      *Set // nil if the runs do not count
	callback *callback
}

// Track begins to follow a callback for the key with an ID, which is the same on all nodes. A nil set only
// passes the runs on to failures. The caller must close the result.
func (s *Set) Track(failures base.Runs, id, unit uint64) Runs {
	if s == nil {
		return Runs{failures: failures}
	}
	c := &callback{key: key{id: id, unit: unit, state: unstarted}}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.callbacks[id] = append(s.callbacks[id], c)
	return Runs{failures: failures, set: s, callback: c}
}

// Begin notes that a run begins.
func (r *Runs) Begin() {
	r.failures.Begin()
	r.update(func(c *callback, now time.Time) {
		c.began, c.running = now, true
		if !c.fails() {
			c.state = young
		}
	})
}

// Failed notes that the run has failed, and returns how long to wait before the next run.
func (r *Runs) Failed(err error) (pause time.Duration) {
	r.update(func(c *callback, now time.Time) {
		r.set.noteProofLocked(c.id, now)
		next := &streak{since: c.began, lastBegan: c.began, lastEnded: now}
		if c.at(now, 0).works() {
			next.since = now
		} else if c.fails() {
			next.since = c.streak.since
		}
		c.state, c.running, c.streak = failing, false, next
		syncx.Wake(r.set.failed)
	})
	return r.failures.Failed(err)
}

// Finished notes that the run has returned nil of its own accord.
func (r *Runs) Finished() {
	r.failures.Close()
	r.update(func(c *callback, _ time.Time) { c.state, c.running = finished, false })
}

// Interrupted notes that the run has returned nil because it was told to stop. Another run may follow.
func (r *Runs) Interrupted() {
	r.failures.Close()
	r.update(func(c *callback, now time.Time) {
		r.set.noteProofLocked(c.id, now)
		c.state, c.running = unstarted, false
	})
}

// Stopping notes that the callback has been told to stop for good. Its result no longer counts for the set.
func (r *Runs) Stopping() {
	r.update(func(c *callback, now time.Time) {
		s := r.set
		s.noteProofLocked(c.id, now)
		s.callbacks[c.id] = slices.DeleteFunc(s.callbacks[c.id], func(other *callback) bool { return other == c })
		for _, other := range s.callbacks[c.id] {
			if !c.at(now, 0).works() {
				other.doubtedUntil = now.Add(minProof)
			}
		}
		if len(s.callbacks[c.id]) == 0 {
			delete(s.callbacks, c.id)
		}
	})
	r.set = nil
}

// Close forgets the callback.
func (r *Runs) Close() {
	r.Stopping()
	r.failures.Close()
}

// CloseAfter is like Close, but a finished run counts until held ends.
func (r *Runs) CloseAfter(held context.Context) {
	if r.set == nil || r.callback.state != finished {
		r.Close()
		return
	}
	context.AfterFunc(held, r.Close) // Runs once.
}

func (r *Runs) update(change func(c *callback, now time.Time)) {
	if r.set == nil {
		return
	}
	r.set.mu.Lock()
	defer r.set.mu.Unlock()
	change(r.callback, time.Now())
}
