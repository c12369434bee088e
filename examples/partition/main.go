//go:build unix

// Partition is a small HTTP service that is partitioned by customer. Each of three processes
// accepts any request and forwards it to the process that owns the customer. The example performs a
// rolling restart under load, in which no request fails. Then it kills a process. No two processes
// ever handle a customer at once.
//
//	go run ./examples/partition
//
// The program ends within 40 s, with exit status 0 if both claims hold, and leaves nothing behind.
// Start with service.go, the part to copy into your own service. Then read story.go, which runs the
// scenario, and audit.go, which checks the results.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs"
)

// Exit statuses.
const (
	exitDone   = 0            // all checks passed
	exitWrong  = 1            // a rollout request failed, or a customer had two owners at once
	exitFailed = procs.Failed // the scenario could not be completed
)

func main() {
	clients := flag.Int("clients", 8, "how many send requests")
	election := flag.Duration("election", time.Second, "ElectionTimeout: longer, and a busier machine does no harm, but a kill takes longer to get over")
	p := procs.NewProgram(40 * time.Second)
	p.Main(
		func(in io.Reader, out io.Writer) error { return runChild(p, *election, in, out) },
		func(ctx context.Context, out io.Writer) int { return run(ctx, out, *clients, *election) },
	)
}

// run runs the scenario and returns the exit status. It leaves no processes or files behind, except
// for the logs of a failed run.
func run(ctx context.Context, out io.Writer, clients int, election time.Duration) int {
	err := procs.Tell(ctx, "partition", nil, func(binary, dir string) error {
		s := newStory(out, binary, dir, clients, election)
		defer s.cast.End()
		return s.tell(ctx)
	})
	switch {
	case errors.Is(err, errTwo) || errors.Is(err, errFailed):
		_, _ = fmt.Fprintf(out, "FAILED: %v\n", err)
		return exitWrong
	case err != nil:
		_, _ = fmt.Fprintf(out, "The story ends here: %v\n", err)
		return exitFailed
	}
	return exitDone
}
