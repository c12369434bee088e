//go:build unix

// Quickstart shows what oarlock does, with three real processes on this machine, a nightly billing job, and every accident that
// usually bills a customer twice: a process is killed, a process freezes and wakes up too late, a majority is lost.
//
//	go run ./examples/quickstart             # each customer is billed exactly once; exit status 0
//	go run ./examples/quickstart -unfenced   # the same without the fencing check; a charge is overwritten, exit status 1
//
// It needs no set-up, leaves nothing behind and ends within a minute. Start reading in billing.go, the part that a service of your
// own would have; then ledger.go, the resource with its fencing check; then story.go, what happens to them.
package main

import (
	"context"
	"errors"
	"flag"
	"io"
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs"
)

// Exit statuses.
const (
	exitDone   = 0            // each customer was billed exactly once
	exitBilled = 1            // a customer was not
	exitFailed = procs.Failed // the story could not be told to its end
)

func main() {
	c := childConfig{Program: procs.NewProgram(55 * time.Second)}
	flag.BoolVar(&c.unfenced, "unfenced", false, "leave out the fencing check, to see what it is for")
	flag.StringVar(&c.ledger, "ledger", "", "internal: the ledger file")
	flag.StringVar(&c.secret, "secret-file", "", "internal: the file with the cluster's secret")
	c.Main(func(in io.Reader, out io.Writer) error { return runChild(c, in, out) },
		func(ctx context.Context, out io.Writer) int { return run(ctx, out, c.unfenced) })
}

// run tells the story and returns the exit status. No process and no directory is left when it returns, but for the logs of a
// story that failed.
func run(ctx context.Context, out io.Writer, unfenced bool) int {
	show := newScreen(out)
	err := procs.Tell(ctx, "quickstart", errNotOnce, func(binary, dir string) error {
		f := newFleet(binary, dir, unfenced)
		defer f.cast.End()
		return (&story{fleet: f, show: show}).tell(ctx)
	})
	switch {
	case errors.Is(err, errNotOnce):
		return exitBilled
	case err != nil:
		show.say("\nThe story ends here: %v", err)
		return exitFailed
	}
	return exitDone
}
