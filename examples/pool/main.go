//go:build unix

// Pool processes the mailboxes of 1,000 tenants, one of which is far busier than the others. It
// scales from 3 workers to 12 and back. The pool balances the tenants by load each time, and no
// message is processed twice or skipped.
//
//	go run ./examples/pool
//
// The program ends within 90 s, with exit status 0 if that holds, and leaves nothing behind. Start
// with service.go, the part to copy into your own service. Then read story.go, which runs the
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

// exitWrong is the exit status if a tenant had two workers at once, or lost its place.
const exitWrong = 1

func main() {
	election := flag.Duration("election", time.Second, "ElectionTimeout; raise it on a busy machine")
	stateless := flag.Bool("stateless", false, "internal: the process keeps no replicas")
	p := procs.NewProgram(90 * time.Second)
	p.Main(
		func(in io.Reader, out io.Writer) error { return runChild(p, *election, *stateless, in, out) },
		func(ctx context.Context, out io.Writer) int { return run(ctx, out, *election) },
	)
}

// run runs the scenario and returns the exit status.
func run(ctx context.Context, out io.Writer, election time.Duration) int {
	err := procs.Tell(ctx, "pool", nil, func(binary, dir string) error {
		s := newStory(out, binary, dir, election)
		defer s.cast.End()
		return s.tell(ctx)
	})
	switch {
	case errors.Is(err, errWrong):
		_, _ = fmt.Fprintf(out, "FAILED: %v\n", err)
		return exitWrong
	case err != nil:
		_, _ = fmt.Fprintf(out, "The story ends here: %v\n", err)
		return procs.Failed
	}
	return 0
}
