package fence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"
)

// A Dialect selects the SQL syntax of a database.
type Dialect int

// The supported dialects. The zero Dialect is invalid.
const (
	Postgres Dialect = iota + 1 // PostgreSQL 9.5 or later, and compatible databases
	SQLite                      // SQLite 3.35 or later
	MySQL                       // MariaDB 10.2, MySQL 5.7 or later, with InnoDB; tested on MariaDB
)

// DefaultTable is the table that SQL uses if Table is empty.
const DefaultTable = "oarlock_fence"

// maxIdleTimeout is the largest timeout that PostgreSQL accepts.
const maxIdleTimeout = math.MaxInt32 * time.Millisecond

// SQL checks tokens in a database, in the same transaction as the write, so both commit or neither
// does. A table holds one row per resource with its highest token. The tokens therefore survive
// restarts and are shared by all processes. An SQL value has no state and is safe for concurrent
// use. The methods take the types of database/sql, and [CheckPgx] takes a transaction of pgx.
type SQL struct {
	// Dialect is the database's SQL dialect. It is required.
	Dialect Dialect
	// Table is the name of the token table, or empty for DefaultTable. It may contain letters,
	// digits and underscores, with an optional schema and a dot in front.
	Table string
	// IdleTimeout makes PostgreSQL roll back a checked transaction, and close its connection, if the
	// client sends no statement for this long. A frozen holder otherwise keeps the resource's row locked,
	// and its successor waits. Choose more than the longest pause between two of your statements. A
	// transaction is not idle while a large statement or result is still in transit.
	//
	// Zero keeps the setting of the database, which has no limit by default. Other values must be at least
	// a millisecond, and need PostgreSQL 9.6 or later. See [SQL.Do] for the other dialects.
	IdleTimeout time.Duration
}

// Schema returns the statement with which [SQL.Setup] creates the token table unless it exists, for a
// migration. The statement has no final semicolon. Schema returns ErrInvalid if a field of s is invalid.
func (s SQL) Schema() (string, error) {
	q, err := s.queries()
	return q.create, err
}

// Setup creates the token table unless it exists. Call it at startup or in a migration; several
// processes may call it concurrently. It needs the privilege to create tables. It returns
// ErrInvalid if a field of s is invalid.
func (s SQL) Setup(ctx context.Context, db *sql.DB) error {
	q, err := s.queries()
	if err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, q.create)
	if err == nil {
		return nil
	}
	// When two sessions create the table at once, PostgreSQL reports a conflict to one of them.
	// That is harmless if the table now exists.
	if _, probe := db.ExecContext(ctx, q.probe); probe == nil {
		return nil
	}
	return fmt.Errorf("make table %s: %w", s.table(), err)
}

// Check checks a token inside the caller's transaction. Call it before tx reads or writes anything
// else, and roll tx back after any error.
//
// It returns a *StaleError if token is smaller than the highest token committed for the resource.
// Otherwise it records the token in tx and locks the resource's row until tx ends. Other writers
// wait until then, or until their ctx or the database's lock timeout ends the wait. A holder that
// is paused inside its transaction keeps the row locked, so set IdleTimeout, or configure the
// database to end idle transactions (see Do).
//
// Any isolation level works. All writers must use one database server: with several primaries, as
// in Galera or MySQL group replication, a row lock is local to one server and a stale token can get
// through.
//
// Each database has its own failure modes:
//
//   - PostgreSQL may return a serialization error at REPEATABLE READ and above. Nothing was
//     written; retry.
//   - MySQL may return a deadlock (error 1213) at any level. Nothing was written; retry. It waits
//     for the row for innodb_lock_wait_timeout, 50 s by default (error 1205).
//   - MySQL and SQLite may end the transaction when a later statement fails. Statements after that
//     commit immediately, without the token check or the lock. Do prevents that; Check cannot.
//   - SQLite waits for busy_timeout. That is 0 unless you or the driver set it, so other writers
//     fail immediately. SQLite locks the whole file, for all resources, and never ends an idle
//     transaction.
func (s SQL) Check(ctx context.Context, tx *sql.Tx, resource string, token uint64) error {
	q, err := s.queries()
	if err != nil {
		return err
	}
	return q.check(ctx, tx, resource, token)
}

func (q queries) check(ctx context.Context, tx *sql.Tx, resource string, token uint64) error {
	if err := validate(resource, token); err != nil {
		return err
	}
	args := []any{resource, int64(token)}
	if q.raise != "" {
		if _, err := tx.ExecContext(ctx, q.raise, args...); err != nil {
			return fmt.Errorf("check token %d of %q: %w", token, resource, err)
		}
	}
	return compareRow(tx.QueryRowContext(ctx, q.seen, args[:q.args]...), resource, token)
}

// A scanner is a row of database/sql or of pgx.
type scanner interface{ Scan(dest ...any) error }

// compareRow compares a token with the result of queries.seen.
func compareRow(row scanner, resource string, token uint64) error {
	var seen int64
	if err := row.Scan(&seen); err != nil {
		return fmt.Errorf("check token %d of %q: %w", token, resource, err)
	}
	return Compare(resource, token, uint64(seen))
}

// Do begins a transaction at the database's default isolation level, calls Check, runs fn and
// commits. Any error rolls back both the write and the token, and an error from fn is returned
// unchanged. Only an error from the commit itself leaves the outcome unknown. If fn panics, Do
// rolls back and the panic continues.
//
// fn must use tx for everything, including the reads that its write depends on: a former holder may
// have changed anything that was read before Do. fn should return after any database error, because
// the database may have ended the transaction: MySQL does on a deadlock, and SQLite on INSERT OR
// ROLLBACK, an interrupted write or a full disk. If fn continues, its later writes fail or are
// rolled back. If fn then returns nil, Do returns ErrTxEnded.
//
// On SQLite this protection creates and drops three temporary triggers per table in each call, and
// does not cover schema changes. Use Check if that is too slow. fn must not run COMMIT or ROLLBACK,
// nor change a table definition on MySQL, which commits. Do reports that too, but cannot undo it.
//
// A holder that is paused in fn, or whose machine is lost, keeps the resource's row locked. With
// default database settings the next holder then waits for hours. Limit that wait with
// [SQL.IdleTimeout] in PostgreSQL, idle_write_transaction_timeout in MariaDB, or
// the wait_timeout of these connections in MySQL (and set sql.DB.SetConnMaxIdleTime below it).
func (s SQL) Do(ctx context.Context, db *sql.DB, resource string, token uint64, fn func(ctx context.Context, tx *sql.Tx) error) (err error) {
	q, err := s.queries()
	if err != nil {
		return err
	}
	tx, err := begin(ctx, db, s.Dialect)
	if err != nil {
		return fmt.Errorf("begin with token %d of %q: %w", token, resource, err)
	}
	defer func() {
		if rb := tx.close(ctx); rb != nil {
			err = errors.Join(err, fmt.Errorf("roll back: %w", rb))
		}
	}()
	if err := q.check(ctx, tx.Tx, resource, token); err != nil {
		return err
	}
	if err := tx.mark(ctx); err != nil {
		return fmt.Errorf("mark the transaction with token %d of %q: %w", token, resource, err)
	}
	if err := fn(ctx, tx.Tx); err != nil {
		return err
	}
	if err := tx.commit(ctx); err != nil {
		return fmt.Errorf("commit with token %d of %q: %w", token, resource, err)
	}
	return nil
}

func (s SQL) table() string {
	if s.Table == "" {
		return DefaultTable
	}
	return s.Table
}

// queries are the statements of one dialect.
type queries struct {
	create, probe string
	raise         string // if not empty: raises the token before seen reads it
	seen          string // returns the highest token, including the caller's, and locks the row
	args          int    // how many of (resource, token) seen takes
}

// queries builds the statements for the table. Where the database supports RETURNING, one statement
// raises and reads the token. That statement locks the row even if it changes nothing, and at READ
// COMMITTED it sees what was committed while it waited.
func (s SQL) queries() (queries, error) {
	if !identifier(s.table()) {
		return queries{}, fmt.Errorf("fence.SQL: %w: Table = %q: give letters, digits and underscores", ErrInvalid, s.Table)
	}
	if err := s.validateIdleTimeout(); err != nil {
		return queries{}, err
	}
	q := queries{args: 2, probe: "SELECT resource, token FROM {} WHERE 1 = 0"}
	switch s.Dialect {
	case Postgres:
		q.create = `CREATE TABLE IF NOT EXISTS {} (resource text COLLATE "C" PRIMARY KEY, token bigint NOT NULL CHECK (token > 0))`
		q.seen = "INSERT INTO {} AS f (resource, token) " + s.postgresRow() +
			" ON CONFLICT (resource) DO UPDATE SET token = GREATEST(f.token, excluded.token) RETURNING token"
	case SQLite:
		q.create = "CREATE TABLE IF NOT EXISTS {} (resource TEXT NOT NULL PRIMARY KEY, token INTEGER NOT NULL CHECK (token > 0))"
		q.seen = "INSERT INTO {} AS f (resource, token) VALUES (?, ?) " +
			"ON CONFLICT (resource) DO UPDATE SET token = max(f.token, excluded.token) RETURNING token"
	case MySQL: // VARBINARY, because MySQL compares text case-insensitively
		q.create = "CREATE TABLE IF NOT EXISTS {} (resource VARBINARY(1024) NOT NULL PRIMARY KEY, token BIGINT NOT NULL) ENGINE = InnoDB"
		q.raise = "INSERT INTO {} (resource, token) VALUES (?, ?) ON DUPLICATE KEY UPDATE token = GREATEST(token, VALUES(token))"
		q.seen, q.args = "SELECT token FROM {} WHERE resource = ? FOR UPDATE", 1
	default:
		return queries{}, fmt.Errorf("fence.SQL: %w: Dialect = %d: give Postgres, SQLite or MySQL", ErrInvalid, s.Dialect)
	}
	for _, text := range []*string{&q.create, &q.probe, &q.raise, &q.seen} {
		*text = strings.ReplaceAll(*text, "{}", s.table())
	}
	return q, nil
}

func (s SQL) validateIdleTimeout() error {
	switch {
	case s.IdleTimeout == 0:
	case s.Dialect != Postgres:
		return fmt.Errorf("fence.SQL: %w: IdleTimeout requires the dialect Postgres", ErrInvalid)
	case s.IdleTimeout < time.Millisecond || s.IdleTimeout > maxIdleTimeout:
		return fmt.Errorf("fence.SQL: %w: IdleTimeout = %v: give 0, or 1 ms to 24 days", ErrInvalid, s.IdleTimeout)
	}
	return nil
}

// postgresRow returns the source of the inserted row. The statement that locks the row also sets the
// timeout, which saves a round trip. The setting ends with the transaction.
func (s SQL) postgresRow() string {
	if s.IdleTimeout == 0 {
		return "VALUES ($1, $2)"
	}
	const row = "SELECT $1::text, $2::bigint FROM set_config('idle_in_transaction_session_timeout', '%d', true)"
	return fmt.Sprintf(row, s.IdleTimeout.Milliseconds())
}

// identifier reports whether name is a table name, with an optional schema, that needs no quoting.
// The name is inserted into the statements verbatim.
func identifier(name string) bool {
	parts := strings.Split(name, ".")
	if len(parts) > 2 {
		return false
	}
	for _, part := range parts {
		if part == "" || part[0] >= '0' && part[0] <= '9' {
			return false
		}
		for _, r := range part {
			letter := 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z'
			digit := '0' <= r && r <= '9'
			if !letter && !digit && r != '_' {
				return false
			}
		}
	}
	return true
}
