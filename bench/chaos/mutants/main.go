// Mutants shows that the fault lab catches faults. It breaks one safety rule of the library at a
// time, with go build -overlay, and fails unless a check of the lab reports a violation.
//
//	go run ./bench/chaos/mutants [-operator] [-seed FIRST] [-seeds N] [-v] [NAME...]
//
// With -operator, it instead measures how many seeds the random operator needs to find each mutant.
//
// See docs/internals/checks.md.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
)

func main() {
	first := flag.Int("seed", 1, "the first seed of the aimed runs")
	seeds := flag.Int("seeds", 3, "the number of seeds for each mutant")
	verbose := flag.Bool("v", false, "print a violation for each mutant")
	operator := flag.Bool("operator", false, "search with the random operator under replay; without names, for ten mutants of the guarantees")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, flag.Args(), *first, *seeds, *verbose, *operator)
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, names []string, first, seeds int, verbose, operator bool) error {
	if seeds < 1 {
		return fmt.Errorf("-seeds is %d: give at least 1", seeds)
	}
	if operator && len(names) == 0 {
		names = guaranteeMutants()
	}
	mutants, err := choose(names)
	if err != nil {
		return err
	}
	l := lab{binaries: map[string]string{}}
	for i := range seeds {
		l.seeds = append(l.seeds, first+i)
	}
	l.root, err = goCommand(ctx, ".", "list", "-m", "-f", "{{.Dir}}", "github.com/oarlock/oarlock")
	if err != nil {
		return fmt.Errorf("run the command inside a clone of the repository: %w", err)
	}
	l.combined, l.separate, err = combine(l.root, mutants)
	if err != nil {
		return err
	}
	l.temp, err = os.MkdirTemp("", "oarlock-mutants-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(l.temp) }() // the verdict does not depend on this
	if operator {
		return l.searchAll(ctx, mutants)
	}
	fmt.Println("Running the unbroken tree.")
	if err := l.baseline(ctx, mutants); err != nil {
		return err
	}
	return tryAll(ctx, l, mutants, verbose)
}

// tryAll prints a row for each mutant, and returns an error unless all are caught.
func tryAll(ctx context.Context, l lab, mutants []mutant, verbose bool) error {
	const row = "%-7s %-30s %-19s %-15s %s\n"
	fmt.Printf(row, "", "MUTANT", "RUN", "CHECK", "SEEDS")
	var failed []string
	for _, m := range mutants {
		violations, err := l.try(ctx, m)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			failed = append(failed, m.name)
			fmt.Printf(row, "FAIL", m.name, m.run, m.check, err)
		default:
			fmt.Printf(row, "caught", m.name, m.run, m.check, fmt.Sprintf("%d of %d", len(violations), len(l.seeds)))
			if verbose {
				fmt.Println("       ", violations[0])
			}
		}
	}
	fmt.Printf("Caught %d of %d.\n", len(mutants)-len(failed), len(mutants))
	if len(failed) > 0 {
		return fmt.Errorf("not caught: %s", strings.Join(failed, " "))
	}
	return nil
}

// choose returns the named mutants, or all if there are no names.
func choose(names []string) (chosen []mutant, err error) {
	var known []string
	for _, m := range catalog() {
		known = append(known, m.name)
		if len(names) == 0 || slices.Contains(names, m.name) {
			chosen = append(chosen, m)
		}
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("no mutant is named %q: choose from %s", name, strings.Join(known, ", "))
		}
	}
	return chosen, nil
}
