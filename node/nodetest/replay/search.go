package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"slices"
	"sync/atomic"
	"time"
)

// outputDelay limits the wait for output after the binary has ended. A process that a test leaves behind
// can keep the output open indefinitely.
const outputDelay = 5 * time.Second

// A search runs a test binary with each seed of a range.
type search struct {
	options
	binary testBinary
	report *reporter
}

// run returns errFailed if a seed fails.
func (s search) run(ctx context.Context) error {
	var tried, failures atomic.Uint64
	if !s.verbose { // Otherwise the log shows the progress, and should be the same in every run.
		stop := s.report.periodically(func(elapsed time.Duration) string {
			return fmt.Sprintf("%d of %d seeds done after %v, %d failed", tried.Load(), s.last-s.first+1, elapsed, failures.Load())
		})
		defer stop()
	}
	var failed []uint64
	for seed := s.first; ; seed++ {
		passed, err := s.try(ctx, seed)
		if err != nil {
			return fmt.Errorf("seed %d: %w", seed, err)
		}
		tried.Add(1)
		if !passed {
			failures.Add(1)
			failed = append(failed, seed)
		}
		if seed == s.last || s.failFast && !passed {
			break
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("%d of %d %w: %v", len(failed), tried.Load(), errFailed, failed)
	}
	s.report.printf("%d of %[1]d seeds passed", tried.Load())
	return nil
}

// try runs the tests with one seed, and reports a failure. The user relies on a seed that fails or that
// is the only one, so such a seed runs again to show whether it repeats.
func (s search) try(ctx context.Context, seed uint64) (passed bool, err error) {
	live := io.Discard
	if s.verbose {
		live = s.report
	}
	first, err := s.execute(ctx, seed, live)
	if err != nil {
		return false, err
	}
	if message := badPattern.Find(first.output); message != nil {
		return false, fmt.Errorf("%s", message)
	}
	if first.passed && len(first.schedules()) == 0 {
		return false, errors.New("no test called synctest.Test, so the seed decided nothing: check -run and -tags")
	}
	if first.passed && s.first != s.last {
		return true, nil
	}
	if !first.passed && !s.verbose {
		_, _ = s.report.Write(first.output) // The exit status still gives the result.
	}

	second, err := s.execute(ctx, seed, io.Discard)
	if err != nil {
		return false, err
	}
	if first.passed && !second.passed {
		_, _ = s.report.Write(second.output) // as above
	}
	passed = first.passed && second.passed
	repeats := first.passed == second.passed && slices.Equal(first.schedules(), second.schedules())
	if !repeats {
		s.report.printf("seed %d does not repeat: the test depends on something that the seed does not control, "+
			"such as a file, a socket or real time", seed)
	}
	if !passed {
		s.report.printf("seed %d failed. To run it again:\n\t%s", seed, s.commandFor(seed))
	}
	return passed, nil
}

// execute runs the binary once, and copies its output to live.
func (s search) execute(ctx context.Context, seed uint64, live io.Writer) (outcome, error) {
	var output bytes.Buffer
	cmd := exec.CommandContext(ctx, s.binary.path, "-test.parallel=1", "-test.paniconexit0", "-test.run="+s.options.run,
		fmt.Sprint("-test.v=", s.verbose), fmt.Sprint("-test.timeout=", s.timeout))
	cmd.Dir = s.binary.dir
	cmd.Env = append(cmd.Environ(), "GOMAXPROCS=1", "OARLOCK_REPLAY="+s.binary.module, fmt.Sprint("OARLOCK_SEED=", seed))
	cmd.Stdout = io.MultiWriter(&output, live)
	cmd.Stderr = cmd.Stdout
	cmd.WaitDelay = outputDelay
	err := cmd.Run()
	if ctx.Err() != nil {
		return outcome{}, context.Cause(ctx)
	}
	if cmd.ProcessState == nil { // The binary did not start.
		return outcome{}, err
	}
	return outcome{passed: cmd.ProcessState.Success(), output: output.Bytes()}, nil
}

// An outcome is the result of one run of the test binary.
type outcome struct {
	passed bool
	output []byte
}

// badPattern matches the message with which a test binary rejects the value of -run.
var badPattern = regexp.MustCompile(`(?m)^testing: invalid regexp .*`)

// scheduleLine matches what overlay/synctest.go.txt prints at the end of each bubble.
var scheduleLine = regexp.MustCompile(`replay: .*: seed \d+, \d+ steps, schedule [0-9a-f]{16}`)

// schedules identifies the schedule of each bubble that ended. A crash leaves out the last bubble.
// The result is sorted, because the seed does not control the order of parallel tests or of a table in a map.
func (o outcome) schedules() []string {
	lines := scheduleLine.FindAllString(string(o.output), -1)
	slices.Sort(lines)
	return lines
}
