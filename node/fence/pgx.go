package fence

import (
	"context"
	"fmt"
)

// PgxTx is the part of pgx.Tx that [CheckPgx] needs. Row stands for pgx.Row, which the compiler infers,
// so this package does not import pgx.
type PgxTx[Row any] interface {
	QueryRow(ctx context.Context, sql string, args ...any) Row
	// Commit is never called. It keeps a pool or a connection from being passed by mistake, because a
	// check outside the transaction protects nothing.
	Commit(ctx context.Context) error
}

// CheckPgx is [SQL.Check] for a transaction of github.com/jackc/pgx. Call it first in the transaction,
// and roll the transaction back after any error:
//
//	err := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
//		if err := fence.CheckPgx(ctx, tokens, tx, resource, token); err != nil {
//			return err
//		}
//		_, err := tx.Exec(ctx, "UPDATE ...")
//		return err
//	})
//
// Pass the outermost transaction, because the rollback of a nested transaction undoes the check.
// CheckPgx returns ErrInvalid unless the dialect is Postgres. Create the table with [SQL.Schema].
func CheckPgx[Row scanner](ctx context.Context, s SQL, tx PgxTx[Row], resource string, token uint64) error {
	if s.Dialect != Postgres {
		return fmt.Errorf("fence.SQL: %w: Dialect = %d: pgx needs Postgres", ErrInvalid, s.Dialect)
	}
	q, err := s.queries()
	if err != nil {
		return err
	}
	if err := validate(resource, token); err != nil {
		return err
	}
	return compareRow(tx.QueryRow(ctx, q.seen, resource, int64(token)), resource, token)
}
