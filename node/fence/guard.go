package fence

import (
	"context"
	"fmt"
	"sync"
)

// A Guard checks tokens in memory for any number of resources. The zero value is ready to use. A
// Guard is safe for concurrent use and must not be copied after first use.
//
// A Guard keeps one token per resource, about 200 bytes with a short name. It never evicts a
// resource, because it would then accept an old token. Take names from a known set rather than from
// requests, or set Limit, and call Forget for resources that are gone permanently.
//
// The tokens are lost when the process exits. If the resource outlives the process, store the token
// with the resource and pass it to Check at startup, or use SQL.
type Guard struct {
	// Limit is the maximum number of resources, or zero for no limit. At the limit, new resources
	// are rejected with ErrFull and known ones are still served. Set it before first use.
	Limit int

	mu    sync.RWMutex // guards known, and is never held while anything waits
	known map[string]*entry
}

// entry is what a Guard remembers of one resource.
type entry struct {
	turn chan struct{} // holds an element while a caller is admitted

	mu   sync.Mutex // guards high
	high uint64     // the highest token seen; it only increases
}

// Check returns a *StaleError if token is smaller than the highest token seen, and otherwise
// remembers it. After ErrInvalid or ErrFull nothing is remembered.
//
// Check blocks while a Do on the resource runs, so an older holder's write cannot finish after a
// newer holder's check. Another writer may still come between Check and your write; use Do to
// prevent that.
func (g *Guard) Check(resource string, token uint64) error {
	e, err := g.show(resource, token)
	if err != nil {
		return err
	}
	e.turn <- struct{}{}
	err = e.show(resource, token) // a larger token may have arrived during the wait
	<-e.turn
	return err
}

// Do runs fn, which performs the write, if token is current, and returns fn's error. No other
// caller is admitted to the resource until fn returns, so fn must not return while its write can
// still take effect. fn receives ctx unchanged and must not use the Guard for the same resource.
//
// Do blocks until the resource is free. If ctx ends first, the error wraps its cause. Once a larger
// token arrives, waiting callers with smaller tokens are rejected. After those errors (*StaleError
// or the cause of ctx), and after ErrInvalid and ErrFull, fn did not run.
func (g *Guard) Do(ctx context.Context, resource string, token uint64, fn func(ctx context.Context) error) error {
	e, err := g.show(resource, token)
	if err != nil {
		return err
	}
	select {
	case e.turn <- struct{}{}:
		defer func() { <-e.turn }()
	case <-ctx.Done():
	}
	if ctx.Err() != nil { // select picks at random
		// The error also matches ctx.Err, whose text the precision leaves out.
		return fmt.Errorf("wait for %q with token %d: %w%.0w", resource, token, context.Cause(ctx), ctx.Err())
	}
	if err := e.show(resource, token); err != nil {
		return err
	}
	return fn(ctx)
}

// Seen returns the highest token seen for the resource, or 0 if the resource is unknown or was
// forgotten. It never waits for a Do. The result can be out of date immediately, so use it for
// status pages and logs, not for decisions.
func (g *Guard) Seen(resource string) uint64 {
	g.mu.RLock()
	e := g.known[resource]
	g.mu.RUnlock()
	if e == nil {
		return 0
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.high
}

// Forget removes a resource, which makes room under Limit. Afterwards any token is accepted for
// that name, even an old one, so call Forget only if the resource is gone permanently and its name
// will not be reused. A running or waiting Do is not affected.
func (g *Guard) Forget(resource string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.known, resource)
}

// show is entry.show for a resource that may be new.
func (g *Guard) show(resource string, token uint64) (*entry, error) {
	if err := validate(resource, token); err != nil {
		return nil, err
	}
	g.mu.RLock()
	e := g.known[resource]
	g.mu.RUnlock()
	if e == nil {
		var err error
		e, err = g.add(resource)
		if err != nil {
			return nil, err
		}
	}
	return e, e.show(resource, token)
}

func (g *Guard) add(resource string) (*entry, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if e := g.known[resource]; e != nil {
		return e, nil
	}
	if g.Limit > 0 && len(g.known) >= g.Limit {
		return nil, fmt.Errorf("check token of %q: %w: it knows %d resources", resource, ErrFull, len(g.known))
	}
	if g.known == nil {
		g.known = map[string]*entry{}
	}
	e := &entry{turn: make(chan struct{}, 1)}
	g.known[resource] = e
	return e, nil
}

// show remembers a current token and rejects a stale one. The token counts from now on, even if the
// caller is never admitted: a larger token proves that all grants with smaller ones have ended.
func (e *entry) show(resource string, token uint64) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if token < e.high {
		return &StaleError{Resource: resource, Token: token, Seen: e.high}
	}
	e.high = token
	return nil
}
