package sweep

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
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

	poolsWarning = "loop %q runs in %s and in %s, so the failing keys of the latter stay there: finish the rollout, or rename one loop"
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
	name := []byte(w.division().Name())
	withdraw, err := w.node.Answer(loops.DivisionTopic(w.Name), func(context.Context, string, []byte) ([]byte, error) { return name, nil })
	if err == nil { // The topic is valid, and only this worker has it.
		defer withdraw()
	}
	markTried := sync.OnceFunc(func() { close(m.tried) })
	for began := time.Now(); ctx.Err() == nil; {
		err := m.move(ctx, keepsDebts)
		// A silent member has usually crashed, and gossip soon says so.
		if !errors.Is(err, errSilent) || time.Since(began) > base.FailingTime {
			markTried()
		}
		pause := syncx.Never
		if err != nil {
			w.rt.Log.Debug("a loop cannot take over the debts of other pools yet", "name", w.Name, "err", err)
			pause = movePause
		}
		syncx.SleepOrWake(ctx, m.wake, pause)
	}
}

// moveIfNeeded comes before each round of a schedule, because an import may have brought entries.
func (m *mover) moveIfNeeded(ctx context.Context) {
	hasStrays, err := m.hasStrays(ctx)
	if hasStrays {
		err = m.move(ctx, true)
	}
	if err != nil {
		syncx.Wake(m.wake)
	}
}

// move returns nil if no entry is left behind, and no other pool can add any.
func (m *mover) move(ctx context.Context, keepsDebts bool) error {
	w := m.worker
	d := w.division()
	other, hasOther, silence := loops.OtherPool(ctx, w.node, d)
	hasStrays, err := m.hasStrays(ctx)
	w.warnings.setIf(hasOther && hasStrays, "pools", poolsWarning, w.Name, describePool(d.Pool), describePool(other))
	switch {
	case hasOther:
		return errOtherPool
	case !hasStrays:
		return errors.Join(silence, err)
	case silence != nil:
		return errSilent
	}
	return loops.MoveStrays(ctx, w.node, d, keepsDebts)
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
