package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/pool"
)

const (
	ledgerKeys = 2
	// ledgerTimeout outlasts most failovers, so that the library's retries are exercised.
	ledgerTimeout = 3 * callTimeout
	// recentAdds is how many IDs a ledger remembers. Unknown outcomes leave slack in the sums, which
	// could hide a doubled add.
	recentAdds = 32
)

type ledger struct {
	history.Ledger
	Recent []uint64
}

type ledgerView struct {
	history.Ledger
	Token uint64
}

// Ledgers is a kind of entities that count their calls and alarms.
type Ledgers struct {
	*entity.Kind[ledger]
	c   *Client
	add *entity.Operation[uint64, ledgerView] // the request is the ID of the add, or 0 for a read
}

// entities runs a kind on the shards' owners and a kind in a pool. After healing, every node must see
// a further alarm of every key complete, which exposes an alarm that is stored but never runs.
func entities(c *Client) {
	for name, partitions := range map[string]int{"ledgers": 0, "pooled ledgers": ledgerKeys} {
		var ledgers *Ledgers
		opened := make(chan struct{})
		c.Go(func(ctx context.Context) {
			for ledgers == nil && c.Pause(ctx, 100*time.Millisecond) {
				ledgers, _ = c.OpenLedgers(ctx, name, partitions) // A lasting failure shows as a lack of progress.
			}
			close(opened)
			if ledgers != nil {
				_ = ledgers.Serve(ctx) // ends with ctx or the node
			}
		})
		for k := range ledgerKeys {
			key, rung := fmt.Sprint("key ", k), -1
			c.Loop(key+" of "+name, 500*time.Millisecond, func(ctx context.Context) bool {
				<-opened
				if ledgers == nil {
					return false
				}
				l, ok := ledgers.Call(ctx, key, rand.IntN(4) > 0)
				if ok {
					ok, rung = rung >= 0 && l.Rung > rung, l.Rung
				}
				return ok
			})
		}
	}
}

// openKind opens a kind, in a pool of the same name unless partitions is zero.
func openKind[S any](ctx context.Context, c *Client, name string, partitions int) (_ *entity.Kind[S], err error) {
	options := &entity.Options{IdleTimeout: time.Second}
	if partitions > 0 {
		options.Pool, err = pool.Open(ctx, c.N, name, partitions)
		if err != nil {
			return nil, err
		}
	}
	return entity.Open[S](ctx, c.N, name, options)
}

// OpenLedgers opens a kind, in a pool of the same name unless partitions is zero.
func (c *Client) OpenLedgers(ctx context.Context, name string, partitions int) (*Ledgers, error) {
	kind, err := openKind[ledger](ctx, c, name, partitions)
	if err != nil {
		return nil, err
	}
	kind.OnAlarm(func(_ context.Context, e *entity.Entity[ledger]) error {
		e.State.Rung, e.State.Writer = e.State.Rung+1, uint64(e.Token())
		return nil
	})
	return &Ledgers{kind, c, entity.Define(kind, "add", addToLedger)}, nil
}

func addToLedger(_ context.Context, e *entity.Entity[ledger], id uint64) (ledgerView, error) {
	s := &e.State
	if id != 0 {
		if slices.Contains(s.Recent, id) {
			s.Doubled++
		}
		s.Adds, s.Writer, s.Recent = s.Adds+1, uint64(e.Token()), append(s.Recent[max(0, len(s.Recent)+1-recentAdds):], id)
		if _, pending := e.Alarm(); !pending {
			s.Armed++
			e.SetAlarm(time.Now().Add(rand.N(500 * time.Millisecond)))
		}
	}
	view := ledgerView{s.Ledger, uint64(e.Token())}
	if _, pending := e.Alarm(); pending {
		view.Pending = 1
	}
	return view, nil
}

// Call adds to a ledger or reads it, and records the call.
func (l *Ledgers) Call(ctx context.Context, key string, add bool) (_ history.Ledger, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, ledgerTimeout)
	defer cancel()
	e, id := l.c.New(history.Event{Kind: history.EntityRead, Name: key + " of " + l.Name()}), uint64(0)
	if add {
		e.Kind, id = history.EntityAdd, e.ID
		l.c.Emit(e)
	}
	view, err := l.add.Call(ctx, key, id)
	if err == nil {
		e.Value, e.Token = view.String(), view.Token
	}
	l.c.Finish(e, outcome(err))
	return view.Ledger, err == nil
}
