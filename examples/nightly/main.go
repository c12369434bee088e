//go:build unix

// Nightly is a small service that bills once a night with package cron. It runs as three processes,
// and the process that is billing is repeatedly killed or paused.
//
//	go run ./examples/nightly
//
// A night lasts one second here. The program ends within 50 s, with exit status 0 if each date has
// exactly one completed run, and leaves nothing behind. service.go is the part to copy, and
// story.go injects the faults.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs"
)

// Exit statuses.
const (
	exitDone   = 0            // each date has exactly one completed run
	exitWrong  = 1            // a date has none, or two
	exitFailed = procs.Failed // the scenario could not be completed
)

func main() {
	c := childConfig{Program: procs.NewProgram(time.Minute)}
	blows := flag.Int("blows", 4, "how often the process that bills is killed or stopped, in turn")
	flag.StringVar(&c.bills, "bills", "", "internal: the directory that bills are written to")
	flag.Int64Var(&c.first, "first", 0, "internal: when the first night is")
	flag.IntVar(&c.dates, "dates", 0, "internal: how many nights there are")
	c.Main(func(in io.Reader, out io.Writer) error { return runChild(c, in, out) },
		func(ctx context.Context, out io.Writer) int { return run(ctx, out, *blows) })
}

// run runs the scenario and returns the exit status. It leaves no processes or files behind, except
// for the logs of a failed run.
func run(ctx context.Context, out io.Writer, blows int) int {
	err := procs.Tell(ctx, "nightly", nil, func(binary, dir string) error {
		if err := os.Mkdir(filepath.Join(dir, "bills"), 0o700); err != nil {
			return err
		}
		s := newStory(out, binary, dir, blows)
		defer s.cast.End()
		return s.tell(ctx)
	})
	switch {
	case errors.Is(err, errNotOnce):
		_, _ = fmt.Fprintf(out, "FAILED: %v\n", err)
		return exitWrong
	case err != nil:
		_, _ = fmt.Fprintf(out, "The story ends here: %v\n", err)
		return exitFailed
	}
	return exitDone
}
