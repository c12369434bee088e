//go:build unix

// Config shows feature flags that change while the service runs. Three processes share one typed
// record, and each sees every change within milliseconds. A bad value does no harm, and neither
// does the death of the process that owns the record's shard.
//
//	go run ./examples/config
//
// The program ends within 30 s, with exit status 0 if every process saw every change, and leaves
// nothing behind. Start with flags.go, the part to copy into your own service. Then read orders.go,
// which changes the flags, and story.go, which runs the scenario.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs"
)

// Exit statuses.
const (
	exitDone   = 0            // every process saw every change
	exitUnseen = 1            // a process missed a change
	exitFailed = procs.Failed // the scenario could not be completed
)

func main() {
	p := procs.NewProgram(28 * time.Second)
	p.Main(func(in io.Reader, out io.Writer) error { return runChild(p, in, out) }, run)
}

// run runs the scenario and returns the exit status. It leaves no processes or files behind, except
// for the logs of a failed run.
func run(ctx context.Context, out io.Writer) int {
	err := procs.Tell(ctx, "config", nil, func(binary, dir string) error {
		s := newStory(out, binary, dir)
		defer s.cast.End()
		return s.tell(ctx)
	})
	switch {
	case errors.Is(err, errUnseen):
		_, _ = fmt.Fprintf(out, "FAILED: %v\n", err)
		return exitUnseen
	case err != nil:
		_, _ = fmt.Fprintf(out, "The story ends here: %v\n", err)
		return exitFailed
	}
	return exitDone
}
