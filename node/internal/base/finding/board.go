package finding

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// A Board has the findings that one node has detected. A part either sets and clears its findings, or adds a
// source that derives them from the part's own state. The zero value is ready, and safe for concurrent use.
type Board struct {
	// Changed is notified when the result of List may have changed. A source must notify it when the source
	// begins or ceases to have findings.
	Changed syncx.Notifier

	sources sync.Map // has a *func() []Finding as each key

	mu       sync.Mutex // guards the fields below
	set      map[slot]Finding
	expiries map[slot]*time.Timer // of SetFor
}

// A slot holds one finding.
type slot struct {
	code  Code
	owner string
}

// Set reports a finding until Clear is called. It replaces the finding with the same code and owner, and returns
// whether the wording has changed. The owner is any text that tells the reporters of one code apart.
func (b *Board) Set(owner string, f Finding) (changed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	at := slot{f.Code, owner}
	if old := b.set[at]; old.Text == f.Text && old.Next == f.Next {
		return false
	}
	if b.set == nil {
		b.set = map[slot]Finding{}
		b.expiries = map[slot]*time.Timer{}
	}
	b.set[at] = f
	b.Changed.Notify()
	return true
}

// SetFor is Set for an event, whose finding ends by itself after d. A repetition does not extend that time.
func (b *Board) SetFor(d time.Duration, owner string, f Finding) (changed bool) {
	if !b.Set(owner, f) {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if at := (slot{f.Code, owner}); b.expiries[at] == nil {
		b.expiries[at] = time.AfterFunc(d, func() { b.Clear(owner, f.Code) })
	}
	return true
}

// Clear ends a finding of Set, if there is one.
func (b *Board) Clear(owner string, code Code) {
	b.mu.Lock()
	defer b.mu.Unlock()
	at := slot{code, owner}
	if expiry := b.expiries[at]; expiry != nil { // The timer would end the next finding in this slot too early.
		expiry.Stop()
		delete(b.expiries, at)
	}
	if _, isSet := b.set[at]; isSet {
		delete(b.set, at)
		b.Changed.Notify()
	}
}

// Add registers a source until remove is called. The source must not block, and must limit its findings.
func (b *Board) Add(source func() []Finding) (remove func()) {
	b.sources.Store(&source, nil)
	b.Changed.Notify()
	return func() {
		b.sources.Delete(&source)
		b.Changed.Notify()
	}
}

// List returns the current findings, in no particular order.
func (b *Board) List() []Finding {
	b.mu.Lock()
	all := slices.Collect(maps.Values(b.set))
	b.mu.Unlock()
	all = Limit(all, "warnings about work, locks or Live values")
	for source := range b.sources.Range {
		all = append(all, (*source.(*func() []Finding))()...)
	}
	return all
}
