package sweep

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

// maxTurns is how many runs of a node may start keys at a time.
const maxTurns = 16

// turns lets a few runs at a time use all callers. If a thousand runs shared the callers evenly, each of them would
// serve a few keys in every second, and would have to store its position that often. A turn ends when the run stores
// its position, so all runs still advance together. The type is safe for concurrent use.
type turns struct {
	mu      sync.Mutex // guards the fields below
	holders int
	queue   []*turn
}

// A turn is the place of one run among the turns.
type turn struct {
	wake      chan struct{}
	isWanted  bool // only the run uses this field
	isGranted atomic.Bool
}

// want asks for the turn or gives it up, and reports whether the run has it. The run is woken when it gets the turn.
func (all *turns) want(t *turn, isWanted bool) bool {
	if isWanted != t.isWanted {
		t.isWanted = isWanted
		all.update(t)
	}
	return t.isGranted.Load()
}

func (all *turns) update(t *turn) {
	all.mu.Lock()
	defer all.mu.Unlock()
	switch {
	case t.isWanted:
		all.queue = append(all.queue, t)
	case t.isGranted.Swap(false):
		all.holders--
	default:
		all.queue = slices.DeleteFunc(all.queue, func(other *turn) bool { return other == t })
	}
	if all.holders < maxTurns && len(all.queue) > 0 {
		next := all.queue[0]
		all.queue = all.queue[1:]
		all.holders++
		next.isGranted.Store(true)
		syncx.Wake(next.wake)
	}
}
