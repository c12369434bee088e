//go:build unix

// Fencing shows the classic failure of a distributed lock with real processes. A takes a lock and
// is paused between its last check and its write. The lock is granted to B, which writes. Then A
// wakes up and writes too.
//
//	go run ./examples/fencing
//
// The scenario runs twice. The first time, tokens are not compared and B's deposit is lost. The
// second time, the bank compares them with package node/fence. The program ends within half a
// minute and leaves nothing behind. Start with story.go. Then read bank.go, the resource that the
// lock protects, and client.go, the processes that take the lock.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs"
)

// unit is the scenario's unit of time.
const unit = 300 * time.Millisecond

func main() {
	p := procs.NewProgram(time.Minute)
	p.Main(func(in io.Reader, out io.Writer) error { return runClient(p, in, out) }, run)
}

// run runs the scenario and returns the exit status. It leaves no processes or files behind, except
// for the logs of a failed run.
func run(ctx context.Context, out io.Writer) int {
	err := procs.Tell(ctx, "fencing", nil, func(binary, dir string) error { return tell(ctx, out, newStage(binary, dir)) })
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}
