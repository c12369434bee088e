package fence_test

import (
	"context"
	"database/sql"
	"errors"
	"net/http"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/fence"
)

// Every hold of package node implements Holder.
var (
	_ fence.Holder[node.Token] = node.Hold(nil)
	_ fence.Holder[node.Token] = (*node.Lock)(nil)
)

// This example bills a customer under a lock, in a database that checks the lock's token. The
// lock's context cancels the transaction early if the lock is lost. The token rejects a late write
// by a former holder, and the table's unique key stops the next holder from billing again.
func ExampleSQL() {
	var shard *node.Shard // of an open node
	var db *sql.DB
	tokens := fence.SQL{Dialect: fence.Postgres} // tokens.Setup(ctx, db) once

	bill := func(ctx context.Context, customer, month string) error {
		lock, err := shard.Lock(ctx, "bill/"+customer, nil)
		if err != nil {
			return err
		}
		defer lock.Unlock(ctx)
		return tokens.Do(lock.Context(ctx), db, "bill/"+customer, uint64(lock.Token()), func(ctx context.Context, tx *sql.Tx) error {
			added, err := tx.ExecContext(ctx, "INSERT INTO bill (customer, month) VALUES ($1, $2) ON CONFLICT DO NOTHING", customer, month)
			if err != nil {
				return err
			}
			if n, err := added.RowsAffected(); err != nil || n == 0 {
				return err // already billed, if err is nil
			}
			_, err = tx.ExecContext(ctx, "UPDATE account SET balance = balance - 10 WHERE customer = $1", customer)
			return err
		})
	}
	_ = bill
}

// Every request of this client carries the lock's token. Requests are not sent once the lock is
// lost.
func ExampleTransport() {
	put := func(ctx context.Context, lock *node.Lock) error {
		client := &http.Client{Transport: fence.Transport(lock, nil)}
		r, err := http.NewRequestWithContext(lock.Context(ctx), http.MethodPut, "http://bank.internal/accounts/7?balance=90", http.NoBody)
		if err != nil {
			return err
		}
		resp, err := client.Do(r)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if err := fence.Refused(resp); err != nil {
			return err // a *fence.StaleError if the server has seen a newer holder
		}
		if resp.StatusCode/100 != 2 {
			return errors.New(resp.Status)
		}
		return nil
	}
	_ = put
}
