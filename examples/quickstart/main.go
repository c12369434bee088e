//go:build unix

// Quickstart shows what oarlock does. It runs a nightly billing job in three real processes on this
// machine, and injects the faults that usually bill a customer twice: a process is killed, a
// process freezes and wakes up too late, and the quorum is lost.
//
//	go run ./examples/quickstart             # bills each customer exactly once; exit status 0
//	go run ./examples/quickstart -unfenced   # no fencing: a charge is overwritten; exit status 1
//
// The program needs no setup, leaves nothing behind and ends within a minute. Start with
// billing.go, the part to copy into your own service. Then read ledger.go, the resource with its
// fencing check, and story.go, which runs the scenario.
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
	exitBilled = 1            // a customer was not billed exactly once
	exitFailed = procs.Failed // the scenario could not be completed
)

func main() {
	c := childConfig{Program: procs.NewProgram(55 * time.Second)}
	flag.BoolVar(&c.unfenced, "unfenced", false, "leave out the fencing check, to see what it is for")
	flag.StringVar(&c.ledger, "ledger", "", "internal: the ledger file")
	flag.StringVar(&c.secret, "secret-file", "", "internal: the file with the cluster's secret")
	c.Main(func(in io.Reader, out io.Writer) error { return runChild(c, in, out) },
		func(ctx context.Context, out io.Writer) int { return run(ctx, out, c.unfenced) })
}

// run runs the scenario and returns the exit status. It leaves no processes or files behind, except
// for the logs of a failed run.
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
