//go:build unix

// Nightly is a service that bills each customer once a night. The processes divide the customers, and
// continue each other's work after a crash. A night lasts two seconds here.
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
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/sweep"
)

func main() {
	b := &billing{}
	flag.StringVar(&b.dir, "bills", "", "the `directory` for the bills (default \"bills\" beside --dir)")
	runDemo() // Delete this line and demo.go in a service of your own.
	app.MainWith(&app.Options{Config: b.configure}, b.setup)
}

type billing struct{ dir string }

func (b *billing) configure(c *node.Config) error {
	b.dir = cmp.Or(b.dir, filepath.Join(filepath.Dir(filepath.Clean(c.Dir)), "bills"))
	return nil
}

// setup takes part in the billing. Every process runs the same code.
func (b *billing) setup(_ context.Context, a *app.App) error {
	nights := cron.Every(2 * time.Second) // in production: cron.Daily(2, 0, location)
	bills := sweep.Loop{Name: "bills", Schedule: nights, Keys: customers, Do: b.bill, Finished: report}
	a.Go(func(ctx context.Context) error { return bills.Run(ctx, a.Node) })
	return os.MkdirAll(b.dir, 0o700)
}

// customers stands for a query of your database.
func customers(context.Context) ([]string, error) {
	return []string{"acme", "globex", "hooli", "initech", "umbrella"}, nil
}

// bill may be interrupted at any point, and repeated by another process. Every attempt for a customer
// and a night writes the same bytes to the same file, so a repetition changes nothing.
func (b *billing) bill(ctx context.Context, p sweep.Part, customer string) error {
	night := p.Round().Format(time.RFC3339)
	slog.Info("billing", "night", night, "customer", customer)
	select {
	case <-time.After(400 * time.Millisecond): // This stands for the work.
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return b.store(night+"."+customer, []byte("100 cents\n"))
}

// store syncs a bill and its directory entry. The loop's progress survives a power failure, so the bill
// must survive it too.
func (b *billing) store(name string, bill []byte) error {
	f, err := os.OpenFile(filepath.Join(b.dir, name), os.O_WRONLY|os.O_CREATE, 0o600)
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

// report runs in one process after each night.
func report(_ context.Context, s sweep.Status) error {
	slog.Info("billed", "night", s.Round.Format(time.RFC3339), "failing", s.Failing)
	return nil
}
