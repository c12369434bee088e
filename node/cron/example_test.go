package cron_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
)

// This schedule starts in the past, so Run catches up on the missed nights, oldest first.
func ExampleRun() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	n, stop := openNode(ctx)
	defer stop()

	opts := &cron.Options{Start: time.Date(2025, time.January, 1, 0, 0, 0, 0, time.UTC), Timeout: time.Hour}
	err := cron.Run(ctx, n, "billing", cron.Daily(2, 30, time.UTC), opts, func(_ context.Context, job cron.Job) error {
		fmt.Println("bill", job.Prev.Format(time.DateTime), "to", job.Due.Format(time.DateTime))
		if job.Due.Day() == 3 {
			cancel() // a service would keep running
		}
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		fmt.Println(err)
	}

	status, err := cron.Get(context.Background(), n, "billing")
	fmt.Println(status.Completed, "completed, next:", status.Next.Format(time.DateTime), err)
	// Output:
	// bill 2025-01-01 00:00:00 to 2025-01-01 02:30:00
	// bill 2025-01-01 02:30:00 to 2025-01-02 02:30:00
	// bill 2025-01-02 02:30:00 to 2025-01-03 02:30:00
	// 3 completed, next: 2025-01-04 02:30:00 <nil>
}

// On 28 March 2027 the clocks in Berlin skip from 02:00 to 03:00. That date still has one run.
func ExampleDaily() {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		log.Fatal(err)
	}
	due := time.Date(2027, time.March, 27, 0, 0, 0, 0, berlin)
	for range 3 {
		due = cron.Daily(2, 30, berlin).Next(due)
		fmt.Println(due)
	}
	// Output:
	// 2027-03-27 02:30:00 +0100 CET
	// 2027-03-28 03:00:00 +0200 CEST
	// 2027-03-29 02:30:00 +0200 CEST
}

// openNode starts a cluster of one node for an example.
func openNode(ctx context.Context) (n *node.Node, stop func()) {
	dir, err := os.MkdirTemp("", "oarlock")
	if err != nil {
		log.Fatal(err)
	}
	n, err = node.Open(ctx, node.Config{Name: "app-1", Dir: dir, Bind: "127.0.0.1:0", Bootstrap: 1, Shards: 1, Replicas: 1})
	if err == nil {
		err = n.Ready(ctx)
	}
	if err != nil {
		log.Fatal(err)
	}
	return n, func() {
		_ = n.Close()
		_ = os.RemoveAll(dir)
	}
}
