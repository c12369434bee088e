//go:build unix

package procs

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Failed is the exit status when a scenario cannot be completed or a child process cannot continue.
const Failed = 2

// A Program is an example. The same binary runs the scenario and each of its child processes.
type Program struct {
	// The flags that Cast.Start passes to a process: its name, its directory, its listen address,
	// and the other members' addresses.
	Name, Dir, Bind string
	Join            []string

	limit time.Duration
}

// NewProgram defines the flags that all examples share. limit is the scenario's default time limit.
func NewProgram(limit time.Duration) *Program {
	p := &Program{}
	flag.DurationVar(&p.limit, "limit", limit, "give up after this time")
	flag.StringVar(&p.Name, "process", "", "internal: be this process of the story, told what to do on stdin")
	flag.StringVar(&p.Dir, "dir", "", "internal: the process's directory")
	flag.StringVar(&p.Bind, "bind", "", "internal: the address that the process's node listens on")
	flag.Func("join", "internal: addresses of the other processes, separated by commas", func(s string) error {
		if s != "" {
			p.Join = strings.Split(s, ",")
		}
		return nil
	})
	return p
}

// Main parses the flags. If they name a child process, Main calls process. Otherwise it calls
// story, which returns the exit status. The story's ctx ends on an interrupt or at the time limit.
// Main does not return.
func (p *Program) Main(process func(in io.Reader, out io.Writer) error, story func(ctx context.Context, out io.Writer) int) {
	flag.Parse()
	if p.Name != "" {
		if err := process(os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(Failed)
		}
		os.Exit(0)
	}
	Run(p.limit, story)
}

// Run calls story and exits with the status that it returns. The story's ctx ends on an interrupt or
// at the time limit.
func Run(limit time.Duration, story func(ctx context.Context, out io.Writer) int) {
	runtime.LockOSThread() // the kernel kills the children when their starting thread exits
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("not done after %v", limit))
	status := story(ctx, os.Stdout)
	cancel()
	stop()
	os.Exit(status)
}

// Tell runs a scenario by calling tell with this program's binary and a temporary directory. tell
// must leave no process running. Tell then removes the directory, unless the scenario failed
// without being interrupted; in that case the error says where the logs are. outcome, if not nil,
// is an error that counts as a completed scenario rather than as a failure.
func Tell(ctx context.Context, name string, outcome error, tell func(binary, dir string) error) error {
	binary, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	dir, err := os.MkdirTemp("", "oarlock-"+name+"-")
	if err != nil {
		return fmt.Errorf("make a directory: %w", err)
	}
	err = tell(binary, dir)
	told := err == nil || outcome != nil && errors.Is(err, outcome)
	if !told && !errors.Is(ctx.Err(), context.Canceled) {
		return fmt.Errorf("%w\nThe logs of the processes are in %s", err, dir)
	}
	return errors.Join(err, os.RemoveAll(dir))
}

// Teller returns a function that sends reports to the parent, one JSON object per line. The
// function is safe for concurrent use. It ignores write errors, because stdin also ends when the
// parent is gone.
func Teller[R any](out io.Writer) func(R) {
	var mu sync.Mutex // guards e
	e := json.NewEncoder(out)
	return func(r R) {
		mu.Lock()
		defer mu.Unlock()
		_ = e.Encode(r)
	}
}
