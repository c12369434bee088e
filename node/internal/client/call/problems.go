package call

import (
	"sync"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// Problems collects what handlers report for the node's health. The zero value is ready to use.
type Problems struct {
	// Changed must be notified when a source begins or ceases to have problems.
	Changed syncx.Notifier

	sources sync.Map // has a *func() []string as each key
}

// Add registers a source until remove is called. The source must not block, and its texts must quote the
// user's data; see base.Redact.
func (p *Problems) Add(source func() []string) (remove func()) {
	p.sources.Store(&source, nil)
	return func() {
		p.sources.Delete(&source)
		p.Changed.Notify()
	}
}

// List returns the problems of all sources.
func (p *Problems) List() (all []string) {
	for source := range p.sources.Range {
		all = append(all, (*source.(*func() []string))()...)
	}
	return all
}
