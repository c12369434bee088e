package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/node"
)

const (
	checkInterval = 20 * time.Millisecond // between two checks of a hold
	checksPerEmit = 5                     // a crash loses at most this many checks

	// LongLock is the lock that is held for seconds, so that most faults find it held.
	LongLock = "long lock"
)

// Holds has the latest hold of each name. If the clients share a process, it lets a new holder ask
// the previous hold at the instant of the grant. The zero value is empty.
type Holds struct{ latest sync.Map }

// replace stores h and returns the previous hold, if there is one. A nil Holds stores nothing.
func (s *Holds) replace(name string, h node.Hold) node.Hold {
	if s == nil {
		return nil
	}
	old, _ := s.latest.Swap(name, h)
	previous, _ := old.(node.Hold)
	return previous
}

// Track records for how long h is trusted, under the given name, until stop is called.
//
// It reads the clock before each check. The hold is therefore certainly trusted during the recorded
// interval, however long the process is paused between any two steps.
func (c *Client) Track(name string, shard int, h node.Hold) (stop func()) {
	e := c.New(history.Event{Kind: history.Hold, Shard: shard, Name: name, Token: uint64(h.Token())})
	if h.Check() != nil {
		return func() {}
	}
	previous := c.Holds.replace(name, h)
	// A lost hold stays lost, so the previous hold was also trusted during the check of the new one.
	if previous != nil && previous.Token() != h.Token() && h.Check() == nil && previous.Check() == nil {
		e.Previous = uint64(previous.Token())
	}
	e.End = e.Start
	ctx, cancel := context.WithCancel(context.Background())
	held, done := h.Context(ctx), make(chan struct{})
	go func() { // stops when the hold ends or stop is called
		defer close(done)
		for checks := 0; ctx.Err() == nil; checks++ {
			if checks%checksPerEmit == 0 {
				c.Emit(e)
			}
			sleep(ctx, checkInterval)
			now := c.Now()
			if h.Check() != nil {
				c.writeIfLost(held, name, shard, h)
				break
			}
			e.End = now
		}
		e.Outcome = history.OK
		c.Emit(e)
	}()
	return func() { cancel(); <-done }
}

// Guarded makes a write that is fenced by the hold with the given name. ctx need not end with that hold.
func (c *Client) Guarded(ctx context.Context, name string, shard int, h node.Hold) bool {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	e := c.New(history.Event{Kind: history.Guarded, Shard: shard, Name: name, Token: uint64(h.Token())})
	revision, err := c.fenced(shard, h).Put(ctx, "guarded/"+name, nil, nil)
	e.Revision = uint64(revision)
	c.Finish(e, outcome(err))
	return err == nil
}

// owners tracks each ownership and writes under it. The last write follows the end of the
// ownership, like that of an owner that has not noticed its loss.
func owners(c *Client) {
	progress := map[int]func(time.Duration){}
	for shard := 1; shard <= c.Shards; shard++ {
		progress[shard] = c.Activity(history.NoNode, fmt.Sprint("own shard ", shard))
	}
	c.Go(func(ctx context.Context) {
		_ = c.N.Own(ctx, nil, func(owned context.Context, o node.Ownership) error { // ends with ctx or the node
			shard := o.Shard().ID()
			name := history.ShardName(shard)
			defer c.Track(name, shard, o)()
			for more := true; more; {
				more = c.Pause(owned, 500*time.Millisecond)
				began := c.Now()
				if c.Guarded(ctx, name, shard, o) {
					progress[shard](began)
				}
			}
			return nil
		})
	})
}

// locks contends for two locks. Every node must get the short lock after healing, and some node the
// long lock.
func locks(c *Client) {
	c.Loop("lock", 500*time.Millisecond, func(ctx context.Context) bool {
		return c.lock(ctx, "short lock", 1, 100*time.Millisecond)
	})
	progress := c.Activity(history.NoNode, LongLock)
	c.Go(func(ctx context.Context) {
		for c.Pause(ctx, 100*time.Millisecond) {
			if c.lock(ctx, LongLock, c.Shards, 2*time.Second) {
				progress(c.Now())
			}
		}
	})
}

// lock acquires a lock and keeps it for up to the given time. After that it keeps the lock until a
// guarded write succeeds, so a partitioned holder trusts the lock for as long as it may.
func (c *Client) lock(ctx context.Context, name string, shard int, keep time.Duration) (wrote bool) {
	waiting, cancel := context.WithTimeout(ctx, 4*callTimeout)
	defer cancel()
	e := c.New(history.Event{Kind: history.Acquire, Shard: shard, Name: name})
	l, err := c.N.ShardAt(shard).Lock(waiting, name, nil)
	if err != nil {
		c.Finish(e, history.Failed)
		return false
	}
	e.Token = uint64(l.Token())
	c.Finish(e, history.OK)
	stop := c.Track(name, shard, l)
	for sleep(ctx, rand.N(keep)) {
		wrote = c.Guarded(ctx, name, shard, l)
		if wrote || l.Check() != nil {
			break
		}
	}
	stop()
	releasing, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_ = l.Unlock(releasing) // after an error, the node releases the lock in the background
	return wrote
}
