package fence

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"time"
)

const (
	beginAttempts = 3               // on broken connections from the pool, as in sql.DB.BeginTx
	resetTimeout  = 5 * time.Second // for resetting a connection, which outlasts the caller's ctx
)

// A fencedTx is a transaction whose connection commits no writes if the database ends the
// transaction early. database/sql does not notice such an end, and would run later statements in
// autocommit mode, outside the fence. Each database needs its own means:
//
//   - PostgreSQL needs none. After an error it refuses all statements until the rollback.
//   - MySQL has autocommit turned off, so later statements form a transaction that is rolled back.
//   - SQLite gets temporary triggers that refuse writes. The transaction drops them, so they return
//     exactly when it is rolled back.
type fencedTx struct {
	*sql.Tx
	conn       *sql.Conn
	dialect    Dialect
	triggers   int  // the number of SQLite triggers
	autocommit bool // MySQL had autocommit on
	committed  bool
}

// begin starts a transaction on a connection of its own. The caller must close the result.
func begin(ctx context.Context, db *sql.DB, dialect Dialect) (*fencedTx, error) {
	for attempt := 1; ; attempt++ {
		conn, err := db.Conn(ctx)
		if err != nil {
			return nil, err
		}
		tx := &fencedTx{conn: conn, dialect: dialect}
		err = tx.start(ctx)
		if err == nil {
			return tx, nil
		}
		_ = tx.close(ctx) // nothing was written
		if !errors.Is(err, driver.ErrBadConn) || attempt == beginAttempts {
			return nil, err
		}
	}
}

func (tx *fencedTx) start(ctx context.Context) (err error) {
	switch tx.dialect {
	case SQLite:
		err = tx.createTriggers(ctx)
	case MySQL:
		err = tx.conn.QueryRowContext(ctx, "SELECT @@autocommit").Scan(&tx.autocommit)
		if err == nil && tx.autocommit {
			err = execAll(ctx, tx.conn, "SET autocommit = 0")
		}
	case Postgres:
	}
	if err != nil {
		return err
	}
	tx.Tx, err = tx.conn.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	return execAll(ctx, tx.Tx, tx.dropTriggers()...)
}

// mark sets a savepoint. It disappears with the transaction, which is how commit detects an early
// end.
func (tx *fencedTx) mark(ctx context.Context) error {
	return execAll(ctx, tx.Tx, "SAVEPOINT oarlock_fence")
}

// commit commits the transaction, unless it has ended since mark.
func (tx *fencedTx) commit(ctx context.Context) error {
	if err := execAll(ctx, tx.Tx, "RELEASE SAVEPOINT oarlock_fence"); err != nil {
		return fmt.Errorf("%w: %w", ErrTxEnded, err)
	}
	err := tx.Commit()
	tx.committed = err == nil
	return err
}

// close rolls the transaction back unless it was committed, and releases the connection.
func (tx *fencedTx) close(ctx context.Context) error {
	defer tx.release(ctx)
	if tx.Tx == nil {
		return nil
	}
	err := tx.Rollback()
	if err == nil || errors.Is(err, sql.ErrTxDone) || strings.Contains(err.Error(), "no transaction is active") {
		return nil // SQLite reports an error if it has rolled back by itself
	}
	return err
}

// release restores the connection's state and returns it to the pool. If that fails, the connection
// is closed instead.
//
// After a cancellation, database/sql rolls back in the background. release cannot wait for that,
// and rolls back by itself first.
func (tx *fencedTx) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), resetTimeout)
	defer cancel()
	var err error
	switch {
	case tx.autocommit && tx.committed:
		err = execAll(ctx, tx.conn, "SET autocommit = 1")
	case tx.autocommit:
		err = execAll(ctx, tx.conn, "ROLLBACK", "SET autocommit = 1") // SET would commit
	case tx.triggers > 0 && !tx.committed:
		_ = execAll(ctx, tx.conn, "ROLLBACK") // fails if no transaction is open
		err = execAll(ctx, tx.conn, tx.dropTriggers()...)
	}
	if err != nil {
		_ = tx.conn.Raw(func(any) error { return driver.ErrBadConn })
	}
	_ = tx.conn.Close() // fails only if the connection is closed already
}

// createTriggers makes each table of an SQLite connection refuse writes from that connection.
func (tx *fencedTx) createTriggers(ctx context.Context) error {
	tables, err := sqliteTables(ctx, tx.conn)
	if err != nil {
		return fmt.Errorf("list the tables: %w", err)
	}
	for _, table := range tables {
		for _, event := range []string{"INSERT", "UPDATE", "DELETE"} {
			create := fmt.Sprintf("CREATE TEMP TRIGGER oarlock_fence_%d BEFORE %s ON %s BEGIN "+
				"SELECT RAISE(ABORT, 'the fenced transaction was rolled back by an earlier statement'); END",
				tx.triggers, event, table)
			tx.triggers++
			// In defensive mode, SQLite allows no triggers on the storage of a virtual table.
			if err := execAll(ctx, tx.conn, create); err != nil && !strings.Contains(err.Error(), "shadow table") {
				return fmt.Errorf("protect table %s: %w", table, err)
			}
		}
	}
	return nil
}

// dropTriggers returns the statements that undo createTriggers.
func (tx *fencedTx) dropTriggers() (statements []string) {
	for i := range tx.triggers {
		statements = append(statements, fmt.Sprintf("DROP TRIGGER IF EXISTS temp.oarlock_fence_%d", i))
	}
	return statements
}

// sqliteTables returns the quoted names of the ordinary tables in all attached databases.
func sqliteTables(ctx context.Context, conn *sql.Conn) (tables []string, err error) {
	quote := func(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }
	schemas, err := column(ctx, conn, "SELECT name FROM pragma_database_list WHERE name <> 'temp'")
	if err != nil {
		return nil, err
	}
	for _, schema := range schemas {
		names, err := column(ctx, conn, "SELECT name FROM "+quote(schema)+".sqlite_master "+
			"WHERE type = 'table' AND rootpage > 0 AND substr(name, 1, 7) <> 'sqlite_'")
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			tables = append(tables, quote(schema)+"."+quote(name))
		}
	}
	return tables, nil
}

// column returns the result of a query with one text column.
func column(ctx context.Context, conn *sql.Conn, query string) (values []string, err error) {
	rows, err := conn.QueryContext(ctx, query)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var v string
		if err := rows.Scan(&v); err != nil {
			return nil, err
		}
		values = append(values, v)
	}
	return values, rows.Err()
}

// An execer is a connection or a transaction.
type execer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// execAll runs statements until one fails.
func execAll(ctx context.Context, on execer, statements ...string) error {
	for _, text := range statements {
		if _, err := on.ExecContext(ctx, text); err != nil {
			return err
		}
	}
	return nil
}
