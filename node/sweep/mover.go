package sweep

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/finding"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/upper/loops"
)

const (
	// scanTimeout bounds how long a shard without a quorum delays the other shards.
	scanTimeout = 5 * time.Second
	// movePause is the time between two looks at entries that could not move.
	movePause = 5 * time.Second
	// joinPoll is how often a new process checks whether it belongs to a cluster.
	joinPoll = 50 * time.Millisecond

	poolsWarning = "loop %q runs in %s and in %s, so the failing keys of the latter stay there"
	poolsAdvice  = "finish the rollout, or rename one loop"
)

var (
	errOtherPool = errors.New("another pool is running")
	errSilent    = errors.New("a member has not said which pool it runs")
)

// A mover takes over the entries that another Pool or an import has left behind, once no live process declares another
// pool. It is safe for concurrent use.
type mover struct {
	worker *worker
	tried  chan struct{} // is closed after the first attempt, so that a key gets its old rounds before a new round
	wake   chan struct{}
	// isClear says that the parts have all debts. See inbox.take.
	isClear atomic.Bool
}

func (m *mover) init(w *worker) {
	*m = mover{worker: w, tried: make(chan struct{}), wake: make(chan struct{}, 1)}
}

// run declares this process's pool, and moves entries, until ctx ends.
func (m *mover) run(ctx context.Context, keepsDebts bool) {
	w := m.worker
	for w.shards() == 0 {
		if !syncx.Sleep(ctx, joinPoll) {
			return
		}
	}
	name := w.division().Name()
	withdraw, err := w.node.Answer(loops.DivisionTopic(w.Name), func(_ context.Context, _ string, other []byte) ([]byte, error) {
		if string(other) != name { // That pool may leave entries behind, as a canary does.
			syncx.Wake(m.wake)
		}
		return []byte(name), nil
	})
	if err == nil { // The topic is valid, and only this worker has it.
		defer withdraw()
	}
	markTried := sync.OnceFunc(func() { close(m.tried) })
	for began := time.Now(); ctx.Err() == nil; {
		isClear, err := m.move(ctx, keepsDebts)
		// A silent member has usually crashed, and gossip soon says so.
		if !errors.Is(err, errSilent) || time.Since(began) > base.FailingTime {
			markTried()
		}
		if isClear && keepsDebts && !m.isClear.Load() {
			m.awaitPosted(ctx)
			m.isClear.Store(true)
			syncx.Wake(w.inbox.changed)
		}
		if err == nil {
			syncx.SleepOrWake(ctx, m.wake, syncx.Never)
		} else {
			w.rt.Log.Debug("a loop cannot take over the debts of other pools yet", "name", w.Name, "err", err)
			syncx.Sleep(ctx, movePause)
		}
	}
}

// beforeRound lets the parts take the debts of another pool or an import, so that each key gets its rounds in order.
func (m *mover) beforeRound(ctx context.Context) {
	hasStrays, err := m.hasStrays(ctx)
	if hasStrays {
		_, _ = m.move(ctx, true) // run repeats an attempt that has failed.
	}
	if hasStrays || err != nil {
		syncx.Wake(m.wake)
	}
	m.awaitPosted(ctx)
}

// move reports whether no entry is left behind. It fails unless that is so, and no other pool can add any.
func (m *mover) move(ctx context.Context, keepsDebts bool) (isClear bool, _ error) {
	w := m.worker
	d := w.division()
	other, hasOther, silence := loops.OtherPool(ctx, w.node, d)
	hasStrays, err := m.hasStrays(ctx)
	w.warnings.setIf(hasOther && hasStrays && !w.isPaused(), finding.LoopPoolsDiffer, poolsAdvice, poolsWarning, w.Name, describePool(d.Pool), describePool(other))
	if hasStrays {
		m.isClear.Store(false)
	}
	switch {
	case hasOther:
		return !hasStrays && err == nil, errOtherPool
	case !hasStrays:
		return err == nil, errors.Join(silence, err)
	case silence != nil:
		return false, errSilent
	}
	err = loops.MoveStrays(ctx, w.node, d, keepsDebts)
	return err == nil, err
}

// awaitPosted waits until the parts have taken the debts in the inbox. A part without a worker delays it only briefly.
func (m *mover) awaitPosted(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, m.worker.rt.Allow(scanTimeout))
	defer cancel()
	for {
		isPosted, _ := loops.HasPostedDebt(ctx, m.worker.node, m.worker.Name) // After an error, no part can take any.
		if !isPosted || !syncx.Sleep(ctx, firstPoll) {
			return
		}
	}
}

func (m *mover) hasStrays(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, m.worker.rt.Allow(scanTimeout))
	defer cancel()
	return loops.HasStrays(ctx, m.worker.node, m.worker.division())
}

func describePool(name string) string {
	if name == "" {
		return "the shards"
	}
	return fmt.Sprintf("pool %q", name)
}
