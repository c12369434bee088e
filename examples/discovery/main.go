//go:build unix

// Discovery runs three servers that register a service, and a client that finds and calls them. It
// restarts the servers one by one without a failed call. Then it kills a server and shows how soon
// that server is delisted.
//
//	go run ./examples/discovery
//
// service.go has the code to copy for a server and for a client.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs"
)

// exitCallFailed is the exit status if a call failed during the rolling restart.
const exitCallFailed = 1

// settings are the flags that the example passes on to its processes.
type settings struct {
	callers  int
	election time.Duration
}

func (s settings) ttl() time.Duration    { return 3 * s.election }
func (s settings) linger() time.Duration { return 2 * s.election }

func (s settings) args() []string {
	return []string{"-callers", strconv.Itoa(s.callers), "-election", s.election.String()}
}

func main() {
	var s settings
	flag.IntVar(&s.callers, "callers", 8, "number of concurrent callers")
	flag.DurationVar(&s.election, "election", time.Second, "ElectionTimeout; TTL is three times this, Linger twice")
	p := procs.NewProgram(time.Minute)
	p.Main(
		func(in io.Reader, out io.Writer) error { return runChild(p, s, in, out) },
		func(ctx context.Context, out io.Writer) int { return run(ctx, out, s) },
	)
}

// run runs the example and returns the exit status.
func run(ctx context.Context, out io.Writer, s settings) int {
	if s.callers < 1 {
		_, _ = fmt.Fprintf(out, "-callers is %d: give at least 1\n", s.callers)
		return procs.Failed
	}
	err := procs.Tell(ctx, "discovery", nil, func(binary, dir string) error {
		story := newStory(out, binary, dir, s)
		defer story.cast.End()
		return story.tell(ctx)
	})
	if err == nil {
		return 0
	}
	_, _ = fmt.Fprintf(out, "FAILED: %v\n", err)
	if errors.Is(err, errCallFailed) {
		return exitCallFailed
	}
	return procs.Failed
}
