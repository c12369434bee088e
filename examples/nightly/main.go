//go:build unix

// Nightly is a service that bills once a night with package cron. One process bills at a time, and
// another takes over if that process dies. A night lasts one second here.
//
//	go run ./examples/nightly
//
// That command runs a demo. With the flags of package app, such as --dev, the program is one process of
// the service.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/cron"
)

// sessionTTL suits a night of one second. In production keep the default of Config.SessionTTL,
// or a long run restarts whenever the owner of its shard dies.
const sessionTTL = time.Second

func main() {
	b := &billing{}
	flag.StringVar(&b.dir, "bills", "", "the `directory` for the bills (default \"bills\" beside --dir)")
	flag.Int64Var(&b.first, "first", time.Now().Unix(), "the first night, in Unix `seconds`")
	flag.Int64Var(&b.dates, "dates", 0, "the number of nights from --first; 0 means no end")
	runDemo() // Delete this line and demo.go in a service of your own.
	app.MainWith(&app.Options{Config: b.configure}, b.setup)
}

func (b *billing) configure(c *node.Config) error {
	c.SessionTTL = max(sessionTTL, c.ElectionTimeout)
	b.dir = cmp.Or(b.dir, filepath.Join(filepath.Dir(filepath.Clean(c.Dir)), "bills"))
	return nil
}

// setup takes part in the billing. Every process runs the same code.
func (b *billing) setup(ctx context.Context, a *app.App) error {
	if err := os.MkdirAll(b.dir, 0o700); err != nil {
		return err
	}
	if err := a.Node.Ready(ctx); err != nil {
		return err
	}
	var nights cron.Schedule = b // in production: cron.Daily(2, 30, location)
	options := &cron.Options{Start: time.Unix(b.first-1, 0), Timeout: 2 * time.Hour, AfterAttempt: logAttempt}
	a.Go(func(ctx context.Context) error { return cron.Run(ctx, a.Node, "billing", nights, options, b.bill) })
	return nil
}

type billing struct {
	dir          string
	first, dates int64
}

// Next implements cron.Schedule with one night for each second.
func (b *billing) Next(after time.Time) time.Time {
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
func (b *billing) bill(ctx context.Context, job cron.Job) error {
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
func (b *billing) store(name string, bill []byte) error {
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
