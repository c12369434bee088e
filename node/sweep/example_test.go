package sweep_test

import (
	"context"
	"database/sql"
	"log"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/sweep"
)

// Each account gets one more day at 02:00 UTC, exactly once.
func ExampleLoop() {
	var (
		n        *node.Node // from node.Open
		db       *sql.DB
		accounts []string
	)
	nightly := sweep.Loop{Name: "nightly", Every: 24 * time.Hour, Offset: 2 * time.Hour}
	nightly.Keys = func(context.Context) ([]string, error) { return accounts, nil }
	nightly.Do = func(ctx context.Context, p sweep.Part, id string) error {
		_, err := db.ExecContext(ctx, "UPDATE accounts SET days = days + 1, round = $2 WHERE id = $1 AND round < $2", id, p.Round())
		return err
	}
	log.Print(nightly.Run(context.Background(), n)) // The node has stopped.
}
