//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
)

// A service is the part to copy. Every process runs the same.
type service struct {
	node   *node.Node
	nights nights // in production: cron.Daily(2, 30, location)
	bills  string // the directory that bills are written to
	say    func(report)
}

// run takes part in the billing until ctx ends or the node closes.
func (s *service) run(ctx context.Context) error {
	opts := &cron.Options{Start: s.nights.start, Timeout: 2 * time.Hour, AfterAttempt: s.report}
	return cron.Run(ctx, s.node, "billing", s.nights, opts, s.bill)
}

// bill is the work. It may be interrupted at any point and repeated by another process, so each
// attempt writes its own file. The file with a date's highest token counts.
func (s *service) bill(ctx context.Context, job cron.Job) error {
	date := s.nights.date(job.Due) // in production: job.Due.Format(time.DateOnly)
	s.say(report{Kind: begins, Date: date, Token: job.Token, Attempt: job.Attempt})
	select {
	case <-time.After(400 * time.Millisecond): // hard work
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return s.store(billName(date, job.Token), []byte("all customers"))
}

func billName(date string, token node.Token) string { return fmt.Sprintf("%s.%d", date, token) }

// store syncs a bill and its directory entry. The completion survives a power failure, so the bill
// must survive it too.
func (s *service) store(file string, bill []byte) error {
	f, err := os.OpenFile(filepath.Join(s.bills, file), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(bill)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	dir, err := os.Open(s.bills)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
