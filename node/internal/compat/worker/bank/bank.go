// Package bank is the kind of entities that the releases and the working tree share in the tests.
package bank

import (
	"context"
	"errors"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/pool"
)

// The names of the two kinds.
const (
	OnShards = "accounts"
	InPool   = "pooled-accounts"
)

// ErrOverdrawn is the answer to a change that would make a balance negative.
var ErrOverdrawn = errors.New("the account would be overdrawn")

// An Account is the state of an entity.
type Account struct {
	Balance int
	Alarms  []string // the CallID of each completed alarm
	Frozen  bool     // alarms fail, with their CallID as the error
}

// A Change is a request. The zero value changes only a frozen account, which it thaws.
type Change struct {
	Amount         int
	Alarm          time.Time
	Freeze, Delete bool

	// A message adds Pay to the balance of Payee, which is an account of the same kind.
	Pay   int    `json:",omitempty"`
	Payee string `json:",omitempty"`
}

// An Operation applies a change, and returns the new state.
type Operation = entity.Operation[Change, Account]

// Open opens a kind. The caller serves it.
func Open(ctx context.Context, n *node.Node, name string) (kind *entity.Kind[Account], op *Operation, err error) {
	options := &entity.Options{Version: 2, Errors: []error{ErrOverdrawn}}
	if name == InPool {
		options.Pool, err = pool.Open(ctx, n, name, 6)
		if err != nil {
			return nil, nil, err
		}
	}
	kind, err = entity.Open[Account](ctx, n, name, options)
	if err != nil {
		return nil, nil, err
	}
	kind.OnAlarm(func(_ context.Context, e *entity.Entity[Account]) error {
		if e.State.Frozen {
			return errors.New(e.CallID())
		}
		e.State.Alarms = append(e.State.Alarms, e.CallID())
		return nil
	})
	op = entity.Define(kind, "change", func(ctx context.Context, e *entity.Entity[Account], c Change) (Account, error) {
		if c.Payee != "" {
			if err := op.Send(ctx, c.Payee, Change{Amount: c.Pay}); err != nil {
				return Account{}, err
			}
		}
		return change(e, c)
	})
	return kind, op, nil
}

func change(e *entity.Entity[Account], c Change) (Account, error) {
	e.State.Balance, e.State.Frozen = e.State.Balance+c.Amount, c.Freeze
	switch {
	case e.State.Balance < 0:
		return Account{}, ErrOverdrawn
	case c.Delete:
		e.Delete()
	case !c.Alarm.IsZero():
		e.SetAlarm(c.Alarm)
	}
	return e.State, nil
}
