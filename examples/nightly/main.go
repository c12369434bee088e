//go:build unix

// Nightly is a service that bills once a night with package cron. One process bills at a time, and
// another takes over if that process dies. A night lasts one second here.
//
//	go run ./examples/nightly
//
// With -process, the program is one process of the service. Otherwise it runs a demo. To make the
// service your own, copy this file and delete the function script and the lines that use it.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/oarlock/oarlock/examples/internal/demo"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
)

// sessionTTL suits a night of one second. In production keep the defaults of Shards and SessionTTL,
// or a long run restarts whenever the owner of its shard dies.
const sessionTTL = time.Second

func main() {
	config := node.Config{Bootstrap: 3, Shards: 1, SessionTTL: sessionTTL}
	flag.StringVar(&config.Name, "process", "", "run one process with this `name`, instead of the demo")
	flag.StringVar(&config.Dir, "dir", "", "the node's data `directory`")
	flag.StringVar(&config.Bind, "bind", "127.0.0.1:7400", "the node's `address`")
	join := flag.String("join", "", "comma-separated `addresses` of other nodes")
	var b billing
	flag.StringVar(&b.dir, "bills", "", "the `directory` for the bills (default \"bills\" beside -dir)")
	flag.Int64Var(&b.first, "first", time.Now().Unix(), "the first night, in Unix `seconds`")
	flag.Int64Var(&b.dates, "dates", 0, "the number of nights from -first; 0 means no end")
	blows := flag.Int("blows", 4, "how often the demo kills or pauses the process that is billing")
	limit := flag.Duration("limit", time.Minute, "the demo's time limit")
	flag.Parse()
	if config.Name == "" {
		demo.Main(*limit, func(c *demo.Cluster) { script(c, *blows) })
	}
	config.Join = strings.FieldsFunc(*join, func(r rune) bool { return r == ',' })
	slog.SetDefault(slog.New(slog.NewJSONHandler(os.Stdout, nil)))
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, config, b); err != nil && !errors.Is(err, context.Canceled) {
		slog.Error("stopped", "err", err)
		os.Exit(2)
	}
}

// run takes part in the billing until ctx ends. Every process runs the same code.
func run(ctx context.Context, config node.Config, b billing) error {
	n, err := node.Open(ctx, config)
	if err != nil {
		return err
	}
	defer n.Close()
	slog.Info("listening", "node", n.Addr())
	b.dir = cmp.Or(b.dir, filepath.Join(config.Dir, "..", "bills"))
	if err := os.MkdirAll(b.dir, 0o700); err != nil {
		return err
	}
	if err := n.Ready(ctx); err != nil {
		return err
	}
	slog.Info("ready")

	var nights cron.Schedule = b // in production: cron.Daily(2, 30, location)
	options := &cron.Options{Start: time.Unix(b.first-1, 0), Timeout: 2 * time.Hour, AfterAttempt: logAttempt}
	if err := cron.Run(ctx, n, "billing", nights, options, b.bill); ctx.Err() == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	return n.Shutdown(ctx)
}

type billing struct {
	dir          string
	first, dates int64
}

// Next implements cron.Schedule with one night for each second.
func (b billing) Next(after time.Time) time.Time {
	next := cron.Every(time.Second).Next(after)
	if b.dates > 0 && next.Unix() >= b.first+b.dates {
		return time.Time{}
	}
	return next
}

// night names the night of a job. It uses the due time instead of the clock, because a run may be
// late. In production, the layout is time.DateOnly.
func night(job cron.Job) string { return job.Due.Format("2006-01-02T15:04:05") }

// bill is the work. It may be interrupted at any point and repeated by another process, so each
// attempt writes its own file. The file with a night's highest token counts.
func (b billing) bill(ctx context.Context, job cron.Job) error {
	slog.Info("billing", "night", night(job), "token", job.Token)
	select {
	case <-time.After(400 * time.Millisecond): // This stands for the work.
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return b.store(fmt.Sprintf("%s.%d", night(job), job.Token), []byte("all customers"))
}

// store syncs a bill and its directory entry. The completion survives a power failure, so the bill
// must survive it too.
func (b billing) store(name string, bill []byte) error {
	f, err := os.OpenFile(filepath.Join(b.dir, name), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(bill)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	dir, err := os.Open(b.dir)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// logAttempt gets a nil error once the completion is recorded.
func logAttempt(job cron.Job, err error) {
	if err != nil {
		slog.Warn("attempt failed", "night", night(job), "token", job.Token, "err", err)
	} else {
		slog.Info("billed", "night", night(job), "token", job.Token)
	}
}

// script is the demo: the process that is billing is killed and paused in turn.
func script(c *demo.Cluster, blows int) {
	c.Start("app-1", "app-2", "app-3")
	c.Next("billed night")
	for i := range blows {
		if name := c.Next("billing night"); i%2 == 0 {
			c.Kill(name)
			c.Next("billed night")
			c.Start(name)
		} else {
			c.Pause(name)
			c.Next("billed night")
			c.Resume(name)
		}
		c.Next("billed night")
	}
}
