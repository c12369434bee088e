// Backup takes backups on a schedule with package cron, loses its disk, and restores the newest
// backup without billing a night twice.
//
//	go run ./examples/backup
//
// The program ends within a few seconds and leaves nothing behind. service.go is the part to copy.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
)

func main() {
	limit := flag.Duration("limit", time.Minute, "give up after this time")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	ctx, cancel := context.WithTimeout(ctx, *limit)
	err := run(ctx)
	cancel()
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	tmp, err := os.MkdirTemp("", "oarlock-backup-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(tmp)) }()
	data, vault := filepath.Join(tmp, "data"), filepath.Join(tmp, "vault")
	if err := os.Mkdir(vault, 0o700); err != nil {
		return err
	}
	if err := beforeTheLoss(ctx, data, vault); err != nil {
		return err
	}
	fmt.Println("The disk is lost.")
	if err := os.RemoveAll(data); err != nil {
		return err
	}
	if err := restore(ctx, data, vault); err != nil {
		return err
	}
	return afterTheRestore(ctx, data)
}

func open(ctx context.Context, dir string, bootstrap int) (*node.Node, error) {
	return node.Open(ctx, node.Config{Name: "app", Dir: dir, Bind: "127.0.0.1:0", Bootstrap: bootstrap, Shards: 2, Logger: hclog.NewNullLogger()})
}

// beforeTheLoss bills Monday, takes three backups, and bills Tuesday.
func beforeTheLoss(ctx context.Context, data, vault string) error {
	n, err := open(ctx, data, 1)
	if err != nil {
		return err
	}
	defer n.Close()
	if err := bill(ctx, n, "Monday", nil); err != nil {
		return err
	}
	scheduled, stop := context.WithCancel(ctx)
	defer stop()
	taken := 0
	b := &backups{node: n, dir: vault, keep: 2, done: func(name string, info node.BackupInfo) {
		fmt.Printf("Wrote %s: %d shards, %d bytes.\n", name, len(info.Shards), info.Bytes)
		taken++
		if taken == 3 {
			stop()
		}
	}}
	err = b.run(scheduled, cron.Every(time.Second)) // in production: cron.Every(time.Hour)
	if taken < 3 {
		return err
	}
	return bill(ctx, n, "Tuesday", nil)
}

func restore(ctx context.Context, data, vault string) error {
	entries, err := os.ReadDir(vault)
	if err != nil {
		return err
	}
	f, err := os.Open(filepath.Join(vault, entries[len(entries)-1].Name()))
	if err != nil {
		return err
	}
	defer f.Close()
	report, err := node.Restore(ctx, data, []io.ReadSeeker{f}, nil)
	if err != nil {
		return err
	}
	fmt.Printf("Restored the newest of %d backups.\n", len(entries))
	for _, s := range report.Shards {
		fmt.Printf("  Shard %d may have lost %s.\n", s.Shard, s.MayBeLost)
	}
	return nil
}

// afterTheRestore does what an operator does: it tells the cluster what the backup does not know.
func afterTheRestore(ctx context.Context, data string) error {
	n, err := open(ctx, data, 0)
	if err != nil {
		return err
	}
	defer n.Close()
	if err := bill(ctx, n, "Tuesday", &node.JobOptions{Wait: time.Millisecond}); !errors.Is(err, node.ErrJobsHeld) {
		return fmt.Errorf("jobs are not held: %v", err)
	}
	fmt.Println("Tuesday is held. The operator marks it complete and resumes jobs.")
	if err := n.Shard("billing").CompleteJob(ctx, "Tuesday", nil, 0); err != nil {
		return err
	}
	if err := n.ResumeJobs(ctx); err != nil {
		return err
	}
	return errors.Join(bill(ctx, n, "Monday", nil), bill(ctx, n, "Tuesday", nil), bill(ctx, n, "Wednesday", nil))
}

func bill(ctx context.Context, n *node.Node, night string, o *node.JobOptions) error {
	_, err := n.Shard("billing").RunOnce(ctx, night, o, func(_ context.Context, run *node.Run) ([]byte, error) {
		fmt.Printf("Billed %s under token %d.\n", night, run.Token())
		return nil, nil
	})
	if errors.Is(err, node.ErrAlreadyDone) {
		fmt.Printf("%s is already done.\n", night)
		return nil
	}
	return err
}
