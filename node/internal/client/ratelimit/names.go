package ratelimit

import (
	"sync"

	"github.com/oarlock/oarlock/node/internal/client/gcra"
)

// maxCheckedNames bounds the memory of a program that makes up names.
const maxCheckedNames = 10_000

// firstRates has the first rate with which this node opened each name.
type firstRates struct {
	mu     sync.Mutex              // guards byName
	byName map[gcra.Name]gcra.Rate // zero after a conflict
}

// conflict returns the name's first rate, and true the first time that another rate differs from it.
func (f *firstRates) conflict(name gcra.Name, r gcra.Rate) (first gcra.Rate, found bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	first, known := f.byName[name]
	switch {
	case !known:
		if f.byName == nil || len(f.byName) >= maxCheckedNames {
			f.byName = map[gcra.Name]gcra.Rate{}
		}
		f.byName[name] = r
	case first != r && first != gcra.Rate{}:
		f.byName[name] = gcra.Rate{}
		return first, true
	}
	return first, false
}
