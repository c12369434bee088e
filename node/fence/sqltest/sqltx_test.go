package sqltest_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"github.com/oarlock/oarlock/node/fence"
)

func (d *database) mustExec(t *testing.T, statements ...string) {
	t.Helper()
	for _, text := range statements {
		if _, err := d.db.ExecContext(t.Context(), text); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
}

// If a statement ends the transaction and fn continues, no later write commits, Do reports the end,
// and the connection is usable afterwards.
func TestSQL_Do_EndedEarly(t *testing.T) {
	eachDatabase(t, func(t *testing.T, d *database) {
		d.db.SetMaxOpenConns(1)
		endings := []string{"ROLLBACK"}
		switch d.fence.Dialect {
		case fence.Postgres:
			endings = []string{"SELECT 1 / 0"}
		case fence.SQLite:
			d.mustExec(t,
				"CREATE TABLE once (id INTEGER PRIMARY KEY, name TEXT NOT NULL ON CONFLICT ROLLBACK)",
				"INSERT INTO once VALUES (1, '')",
				"CREATE TRIGGER keep BEFORE DELETE ON once BEGIN SELECT RAISE(ROLLBACK, 'keep'); END")
			endings = append(endings,
				"INSERT OR ROLLBACK INTO once VALUES (1, '')", "INSERT INTO once VALUES (2, NULL)", "DELETE FROM once")
		case fence.MySQL: // TestSQL_Do_DeadlockPassedOver has the other way
		}
		var want []uint64
		for i, ending := range endings {
			token := uint64(i + 1)
			d.mustDo(t, "r", token)
			want = append(want, token)
			err := d.fence.Do(t.Context(), d.db, "r", 99, func(ctx context.Context, tx *sql.Tx) error {
				if err := d.write(ctx, tx, 99); err != nil {
					return err
				}
				_, _ = tx.ExecContext(ctx, ending)
				for _, text := range []string{"UPDATE " + d.log + " SET token = 99", "DELETE FROM " + d.log, fmt.Sprintf(d.entry, 99)} {
					_, _ = tx.ExecContext(ctx, text)
				}
				return nil
			})
			if !errors.Is(err, fence.ErrTxEnded) {
				t.Errorf("%s: got %v, want ErrTxEnded", ending, err)
			}
			d.wantWritten(t, want...)
		}
		d.mustExec(t, "DELETE FROM "+d.log)
	})
}

// Do does not report success for a transaction that fn ended with a statement.
func TestSQL_Do_EndedByStatement(t *testing.T) {
	eachDatabase(t, func(t *testing.T, d *database) {
		for _, ending := range []string{"ROLLBACK", "COMMIT"} {
			err := d.fence.Do(t.Context(), d.db, "r", 1, func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, ending)
				return err
			})
			if !errors.Is(err, fence.ErrTxEnded) {
				t.Errorf("%s: got %v, want ErrTxEnded", ending, err)
			}
		}
	})
}

// However Do ends, the pool's connection accepts ordinary writes afterwards.
func TestSQL_Do_ReleasesConnection(t *testing.T) {
	eachDatabase(t, func(t *testing.T, d *database) {
		d.db.SetMaxOpenConns(1)
		failed := errors.New("failed")
		for _, c := range []struct {
			token uint64
			fn    func(cancel func()) error
			want  error
		}{
			{2, func(func()) error { return nil }, nil},
			{1, func(func()) error { return nil }, fence.ErrStale},
			{2, func(func()) error { return failed }, failed},
			{2, func(cancel func()) error { cancel(); return nil }, context.Canceled},
		} {
			ctx, cancel := context.WithCancel(t.Context())
			err := d.fence.Do(ctx, d.db, "r", c.token, func(context.Context, *sql.Tx) error { return c.fn(cancel) })
			cancel()
			if !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
			d.mustExec(t, fmt.Sprintf(d.entry, 7))
			_, _ = d.db.ExecContext(t.Context(), "ROLLBACK") // would undo a write without autocommit
		}
		d.wantWritten(t, 7, 7, 7, 7)
	})
}

// fn can use savepoints and prepared statements of the pool, and recover from harmless errors.
func TestSQL_Do_SavepointsAndStatements(t *testing.T) {
	eachDatabase(t, func(t *testing.T, d *database) {
		entry, err := d.db.PrepareContext(t.Context(), fmt.Sprintf(d.entry, 1))
		if err != nil {
			t.Fatal(err)
		}
		defer entry.Close()
		err = d.fence.Do(t.Context(), d.db, "r", 1, func(ctx context.Context, tx *sql.Tx) error {
			_, save := tx.ExecContext(ctx, "SAVEPOINT mine")
			_, _ = tx.ExecContext(ctx, "SELECT * FROM no_such_table")
			_, back := tx.ExecContext(ctx, "ROLLBACK TO SAVEPOINT mine")
			stmt := tx.StmtContext(ctx, entry)
			defer stmt.Close()
			_, write := stmt.ExecContext(ctx)
			return errors.Join(save, back, write)
		})
		if err != nil {
			t.Fatal(err)
		}
		d.wantWritten(t, 1)
	})
}

// SQLite's protection copes with any schema, covers attached databases, and lets fn change tables.
func TestSQL_Do_SQLiteSchemas(t *testing.T) {
	d := sqlite(t)
	d.db.SetMaxOpenConns(1)
	const odd = `"other db"."a ""b"""`
	d.mustExec(t, `ATTACH ':memory:' AS "other db"`, "CREATE TABLE "+odd+" (id INTEGER PRIMARY KEY AUTOINCREMENT)",
		"CREATE VIRTUAL TABLE words USING fts5(word)", "CREATE VIEW tokens_seen AS SELECT token FROM writes", "CREATE TABLE old (n)")
	run := func(statements ...string) error {
		return d.fence.Do(t.Context(), d.db, "r", 1, func(ctx context.Context, tx *sql.Tx) (err error) {
			for _, text := range statements {
				_, failed := tx.ExecContext(ctx, text)
				err = errors.Join(err, failed)
			}
			return err
		})
	}
	if err := run("INSERT INTO "+odd+" VALUES (1)", "INSERT INTO words VALUES ('a')", "DROP TABLE old"); err != nil {
		t.Fatal(err)
	}
	if run("INSERT OR ROLLBACK INTO "+odd+" VALUES (1)", "INSERT INTO "+odd+" VALUES (2)") == nil {
		t.Error("got no error")
	}
	var rows, triggers int
	err := d.db.QueryRowContext(t.Context(),
		"SELECT (SELECT count(*) FROM "+odd+"), (SELECT count(*) FROM sqlite_temp_master)").Scan(&rows, &triggers)
	if err != nil || rows != 1 || triggers != 0 {
		t.Errorf("got %d rows, %d temporary objects and error %v, want 1, 0 and none", rows, triggers, err)
	}
}
