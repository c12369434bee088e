package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/oarlock/oarlock/bench/internal/proc"
)

// A result has the times of one move, in seconds.
type result struct{ shutdown, slowestWrite float64 }

// measure starts and fills a cluster, adds a successor, and shuts the first node down.
func measure(ctx context.Context, s setting) (result, error) {
	dir, err := os.MkdirTemp("", "oarlock-moves-")
	if err != nil {
		return result{}, err
	}
	defer func() { _ = os.RemoveAll(dir) }() // The result does not depend on this.
	successor := s.Replicas
	ports, err := proc.FreePorts(successor + 1)
	if err != nil {
		return result{}, err
	}
	var fleet proc.Fleet[request, float64]
	defer fleet.Close()
	for i := range ports {
		if err := fleet.Start(i, proc.Self(ctx, "-child"), proc.Options{Log: filepath.Join(dir, fmt.Sprint(i, ".log"))}); err != nil {
			return result{}, err
		}
	}
	// After an error, run does nothing.
	run := func(i int, what step) (seconds float64) {
		if err != nil {
			return 0
		}
		q := request{Step: what, Setting: s, Dir: filepath.Join(dir, fmt.Sprint(i)), Bind: proc.Loopback(ports[i])}
		if i > 0 {
			q.Join = []string{proc.Loopback(ports[0])}
		}
		seconds, err = fleet.Ask(i, q)
		return seconds
	}
	for i := range successor {
		run(i, stepBootstrap)
	}
	run(0, stepFill)
	run(successor, stepJoin)
	run(successor, stepWrite)
	shutdown := run(0, stepShutdown)
	slowestWrite := run(successor, stepCheck)
	return result{shutdown, slowestWrite}, err
}
