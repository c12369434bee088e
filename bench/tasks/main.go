// Command tasks measures package node/task on three processes: the memory of a task, the time from Put
// to the task's start, and the time until all tasks run again after a process is killed.
//
// Each round starts a new cluster for each size and placement. Memory is the growth of the live heap
// of all processes while Run starts the tasks, without their stacks. A task only waits for its end.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/oarlock/oarlock/bench/internal/proc"
	"github.com/oarlock/oarlock/bench/internal/stats"
)

// A setting is one row of the report.
type setting struct {
	Tasks      int
	Partitions int // 0 for shards
}

func main() {
	sizes := flag.String("tasks", "10000,100000", "numbers of tasks, separated by commas")
	partitions := flag.Int("partitions", 256, "also measure a pool of this size, unless it is 0")
	rounds := flag.Int("rounds", 5, "number of rounds")
	isChild := flag.Bool("child", false, "run a node for the parent process")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	var err error
	if *isChild {
		err = proc.Serve((&child{ctx: ctx}).handle)
	} else {
		err = report(ctx, *sizes, *partitions, *rounds)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func report(ctx context.Context, sizes string, partitions, rounds int) error {
	if rounds < 1 {
		return fmt.Errorf("-rounds %d: give at least 1", rounds)
	}
	var settings []setting
	for size := range strings.SplitSeq(sizes, ",") {
		tasks, err := strconv.Atoi(size)
		if err != nil || tasks < 1 {
			return fmt.Errorf("-tasks %q: give positive numbers", sizes)
		}
		settings = append(settings, setting{Tasks: tasks})
		if partitions > 0 {
			settings = append(settings, setting{tasks, partitions})
		}
	}
	results := make([]samples, len(settings))
	for round := range rounds {
		log.Printf("round %d of %d", round+1, rounds)
		for i, s := range settings {
			if err := measure(ctx, s, &results[i]); err != nil {
				return fmt.Errorf("%+v: %w", s, err)
			}
		}
	}
	table := "tasks\tpartitions\tReplace, s\theap of a task, B\tstack, B\tPut to start, ms\tits p99\tall run after a kill, s\n"
	for i, s := range settings {
		r := results[i]
		table += fmt.Sprintf("%d\t%d\t%s\t%s\t%s\t%s\t%s\t%s\n", s.Tasks, s.Partitions,
			spread(r.replace, 2), spread(r.heap, 0), spread(r.stack, 0), spread(r.start, 1), spread(r.slowStart, 1), spread(r.resume, 2))
	}
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, table+"Each cell has the median and the range of the rounds. Without partitions, tasks run on 16 shards.") // Flush reports errors.
	return w.Flush()
}

func spread(values []float64, decimals int) string {
	median, low, high := stats.Spread(values)
	return fmt.Sprintf("%.*f (%.*f-%.*f)", decimals, median, decimals, low, decimals, high)
}
