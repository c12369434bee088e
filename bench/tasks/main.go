// Command tasks measures package node/task on three processes: the cost of a task, the time until it
// starts, its pause in a planned move, and the time until all tasks run again after a process is killed.
//
// Each round starts a new cluster for each size and placement. Memory and CPU time are the growth in all
// processes from the call of Run until the tasks are balanced. A task only waits for its end. With PerKey,
// the CPU time of a Put or a move is that of all processes, less what they use while idle.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"

	"github.com/oarlock/oarlock/bench/internal/proc"
)

// A setting is one section of the report.
type setting struct {
	Tasks            int
	Partitions       int // 0 without a pool
	PerKey, OnDemand bool
}

func (s setting) String() string {
	switch {
	case s.PerKey:
		return fmt.Sprintf("%d tasks with PerKey", s.Tasks)
	case s.OnDemand:
		return fmt.Sprintf("%d tasks on demand, on %s", s.Tasks, s.groups())
	}
	return fmt.Sprintf("%d tasks on %s", s.Tasks, s.groups())
}

func (s setting) groups() string {
	if s.Partitions > 0 {
		return fmt.Sprint(s.Partitions, " partitions")
	}
	return "16 shards"
}

// sizes is a flag with numbers of tasks.
type sizes []int

func (s *sizes) String() string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(*s), "[]"), " ", ",")
}

func (s *sizes) Set(text string) error {
	*s = nil
	for field := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		size, err := strconv.Atoi(field)
		if err != nil || size < 1 {
			return errors.New("give positive numbers")
		}
		*s = append(*s, size)
	}
	return nil
}

type options struct {
	tasks, perKey, onDemand sizes
	partitions, rounds      int
	against                 string
}

func main() {
	o := options{tasks: sizes{10000, 100000}, perKey: sizes{100, 10000}, onDemand: sizes{1000}}
	flag.Var(&o.tasks, "tasks", "numbers of tasks, separated by commas; empty for none")
	flag.Var(&o.perKey, "per-key", "numbers of tasks with PerKey")
	flag.Var(&o.onDemand, "on-demand", "numbers of tasks that start on demand")
	flag.IntVar(&o.partitions, "partitions", 256, "also measure a pool of this size, unless it is 0")
	flag.IntVar(&o.rounds, "rounds", 5, "number of rounds")
	flag.StringVar(&o.against, "against", "", "compare the figures of -tasks with this `BINARY`, which is bench/tasks of another version")
	isChild := flag.Bool("child", false, "run a node for the parent process")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	var err error
	if *isChild {
		err = proc.Serve((&child{ctx: ctx}).handle)
	} else {
		err = o.run(ctx)
	}
	if err != nil {
		log.Fatal(err)
	}
}

// sections returns the sections of the report, without figures.
func (o options) sections() (all []*section) {
	add := func(s setting, against string) {
		all = append(all, &section{setting: s, against: against})
		if o.partitions > 0 && !s.PerKey {
			s.Partitions = o.partitions
			all = append(all, &section{setting: s, against: against})
		}
	}
	for _, size := range o.tasks {
		add(setting{Tasks: size}, o.against)
	}
	for _, size := range o.perKey {
		add(setting{Tasks: size, PerKey: true}, "")
	}
	for _, size := range o.onDemand {
		add(setting{Tasks: size, OnDemand: true}, "")
	}
	return all
}

func (o options) run(ctx context.Context) error {
	if o.rounds < 1 {
		return fmt.Errorf("-rounds %d: give at least 1", o.rounds)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	sections := o.sections()
	for round := range o.rounds {
		log.Printf("round %d of %d", round+1, o.rounds)
		for _, s := range sections {
			err := measure(ctx, self, s.setting, round, &s.own)
			if s.against != "" {
				err = cmp.Or(err, measure(ctx, s.against, s.setting, round, &s.other))
			}
			if err != nil {
				return fmt.Errorf("%v: %w", s.setting, err)
			}
		}
	}
	return report(os.Stdout, sections)
}
