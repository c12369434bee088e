package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// guaranteeMutants names the mutants by which the power of the random operator is measured.
func guaranteeMutants() []string {
	return []string{
		"hand-over-keeps-lease",            // one owner
		"holds-shard-is-unfenced",          // fenced records
		"write-waits-for-the-timer",        // fenced records, after a pause
		"session-counts-from-reply",        // early detection of a loss
		"retry-applied-again",              // each call at most once
		"follower-acks-unsynced",           // success means a quorum's disks
		"sole-voter-skips-sync",            // the same, with one replica
		"next-holder-ignores-key-locks",    // no overlap of a task's runs
		"nil-completes-an-interrupted-run", // complete jobs
		"shutdown-ignores-holders",         // locks during a shutdown
	}
}

var (
	failedSeed = regexp.MustCompile(`replay: seed (\d+) failed`)
	// finding matches a violation that a check of the lab or of nodetest reports. A node that refuses to start can
	// notice lost writes before any check does. A panic or a timeout is no violation.
	finding = regexp.MustCompile(`(violation of "|invariant broken: |missing writes that the node has acknowledged).*`)
)

// searchAll prints the first seed with which TestOperator finds each mutant. A mutant that it misses is
// no error, because random faults rarely leave a single rule to prevent a violation.
func (l lab) searchAll(ctx context.Context, mutants []mutant) error {
	const row = "%-7s %-33s %s\n"
	seeds := fmt.Sprint(l.seeds[0], "-", l.seeds[len(l.seeds)-1])
	fmt.Println("Searching the seeds", seeds, "under replay. The first build takes minutes.")
	found := 0
	for _, m := range mutants {
		files, separate := l.separate[m.name]
		if !separate {
			files = l.combined
		}
		seed, output, err := l.replay(ctx, files, m.name, seeds)
		if err != nil {
			return err
		}
		if seed == "" {
			fmt.Printf(row, "missed", m.name, "")
			continue
		}
		violation := finding.FindString(output)
		if violation == "" {
			return fmt.Errorf("%s: seed %s failed without a violation:\n%s", m.name, seed, output)
		}
		failed, output, err := l.replay(ctx, l.combined, "", seed)
		if err != nil {
			return err
		}
		if failed != "" {
			return fmt.Errorf("seed %s does not pass on the unbroken tree:\n%s", seed, output)
		}
		found++
		fmt.Printf(row, "found", m.name, fmt.Sprintf("seed %s: %s", seed, violation))
	}
	fmt.Printf("Found %d of %d.\n", found, len(mutants))
	return nil
}

// replay runs TestOperator with the given files and active mutant. It returns the first seed that
// fails, which is empty if all pass.
func (l lab) replay(ctx context.Context, files sources, active, seeds string) (failed, output string, err error) {
	overlay := filepath.Join(l.temp, "overlay.json")
	if err := writeOverlay(overlay, files); err != nil {
		return "", "", err
	}
	// Unlike go run, the binary receives the signal that ends the search.
	binary := filepath.Join(l.temp, "replay")
	if _, err := goCommand(ctx, l.root, "build", "-o", binary, "./node/nodetest/replay"); err != nil {
		return "", "", err
	}
	cmd := exec.CommandContext(ctx, binary, "-tags=integration", "-overlay", overlay, "-failfast", "-seed", seeds, "-run=^TestOperator$", "./bench/chaos")
	cmd.Dir = l.root
	cmd.Env = append(os.Environ(), switchVariable+"="+active, "TMPDIR="+l.temp) // A failure leaves its timeline there.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	out, err := cmd.CombinedOutput()
	output = strings.TrimSpace(string(out))
	if match := failedSeed.FindStringSubmatch(output); match != nil {
		return match[1], output, nil
	}
	if err != nil {
		return "", "", fmt.Errorf("replay: %w\n%s", err, output)
	}
	return "", output, nil
}
