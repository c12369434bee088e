package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/node/entity"
)

// Accounts is the number of a bank's accounts.
const Accounts = 4

// An account numbers its transfers of one cent, for each other account.
type account struct {
	Balance, Misordered int
	Paid, Received      [Accounts]int // the latest numbers
}

type transfer struct{ From, To, Number int }

// A Bank is a kind of entities that pay each other with messages.
type Bank struct {
	*entity.Kind[account]
	c   *Client
	pay *entity.Operation[transfer, transfer]
}

// banks runs a bank on the shards' owners and a bank in a pool. A round makes progress if the transfer
// of the previous round has arrived.
func banks(c *Client) {
	for name, partitions := range map[string]int{"bank": 0, "pooled bank": 2} {
		var opened atomic.Pointer[Bank]
		c.Go(func(ctx context.Context) {
			for c.Pause(ctx, 100*time.Millisecond) {
				if b, err := c.OpenBank(ctx, name, partitions); err == nil { // A lasting failure shows as a lack of progress.
					opened.Store(b)
					_ = b.Serve(ctx) // ends with ctx or the node
					return
				}
			}
		})
		var last transfer
		c.Loop(name, 500*time.Millisecond, func(ctx context.Context) bool {
			b := opened.Load()
			if b == nil {
				return false
			}
			ctx, cancel := context.WithTimeout(ctx, ledgerTimeout)
			defer cancel()
			payee, err := b.Read(ctx, fmt.Sprint(last.To))
			arrived := err == nil && last.Number > 0 && payee.Received[last.From] >= last.Number
			last = transfer{From: rand.IntN(Accounts), To: rand.IntN(Accounts)}
			last.Number, _ = b.Pay(ctx, last.From, last.To) // The number is 0 after an error.
			return b.Audit(ctx, false) == nil && arrived
		})
	}
}

// OpenBank opens a kind, in a pool of the same name unless partitions is zero.
func (c *Client) OpenBank(ctx context.Context, name string, partitions int) (*Bank, error) {
	kind, err := openKind[account](ctx, c, name, partitions)
	if err != nil {
		return nil, err
	}
	credit := entity.Define(kind, "credit", func(_ context.Context, e *entity.Entity[account], t transfer) (int, error) {
		e.State.Balance++
		if t.Number != e.State.Received[t.From]+1 {
			e.State.Misordered++
		}
		e.State.Received[t.From] = t.Number
		return 0, nil
	})
	return &Bank{kind, c, entity.Define(kind, "pay", func(ctx context.Context, e *entity.Entity[account], t transfer) (transfer, error) {
		e.State.Balance--
		e.State.Paid[t.To]++
		t.Number = e.State.Paid[t.To]
		return t, credit.Send(ctx, fmt.Sprint(t.To), t)
	})}, nil
}

// Pay transfers a cent, and returns the number of the transfer.
func (b *Bank) Pay(ctx context.Context, from, to int) (number int, err error) {
	t, err := b.pay.Call(ctx, fmt.Sprint(from), transfer{From: from, To: to})
	return t.Number, err
}

// Audit records the sum of all accounts. If the bank is settled, no money counts as in transit.
func (b *Bank) Audit(ctx context.Context, settled bool) error {
	var audit history.Audit
	for key := range Accounts {
		a, err := b.Read(ctx, fmt.Sprint(key))
		if err != nil {
			return err
		}
		audit.Sum, audit.Misordered = audit.Sum+a.Balance, audit.Misordered+a.Misordered
		for other := 0; other < Accounts && !settled; other++ {
			audit.Sum += a.Paid[other] - a.Received[other]
		}
	}
	b.c.Record(history.Event{Kind: history.BankAudit, Name: b.Name(), Value: audit.String()})
	return nil
}
