package harness

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"time"
)

// Stress is the part of a program that -stress or -overload runs. It drives its clusters itself.
type Stress struct {
	Systems []System // the systems that Run starts; their servers implement Tasker
	Run     func(ctx context.Context, o StressOptions, out io.Writer) error
}

// StressOptions are the flags that apply to -stress and -overload.
type StressOptions struct {
	Dir  string // an empty directory, which is removed afterwards
	Only *regexp.Regexp
	Tiny bool // use sizes that only show that the scenarios work

	// The fields below apply only to -overload.
	Keep      bool // leave the clusters' directories in Dir
	Rounds    int
	SyncDelay time.Duration
	Results   string // the directory for the chart, or ""
}

// run runs the scenarios in dir and describes the machine.
func (s Stress) run(ctx context.Context, o options, dir string, out io.Writer) error {
	if s.Run == nil {
		return errors.New("-stress: this program has no stress scenarios; use go run ./bench")
	}
	m, err := look(dir)
	if err != nil {
		return err
	}
	err = s.Run(ctx, StressOptions{Dir: dir, Only: o.run, Tiny: o.check, Keep: o.keep, Rounds: o.rounds, SyncDelay: o.syncDelay, Results: o.results}, out)
	m.after = loadAverage()
	_, printErr := fmt.Fprintf(out, "\n%v\n", m)
	return errors.Join(err, printErr)
}

// A Tasker is a Server that runs named tasks for Cluster.Do. Tasks may run concurrently.
type Tasker interface {
	Task(ctx context.Context, name string, args json.RawMessage) (result any, err error)
}

func runTask(ctx context.Context, s Server, o order) outcome {
	t, ok := s.(Tasker)
	if !ok {
		return outcome{err: errors.ErrUnsupported}
	}
	result, err := t.Task(ctx, o.Name, o.Args)
	if err != nil {
		return outcome{err: fmt.Errorf("%s: %w", o.Name, err)}
	}
	b, err := json.Marshal(result)
	return outcome{answer: answer{Result: b}, err: err}
}

// A Cluster is the running members of one system. Only Do may be called concurrently.
type Cluster struct{ c *cluster }

// StartCluster starts all members in directories inside dir and waits until they serve.
func StartCluster(ctx context.Context, s System, spec Spec, dir string) (*Cluster, error) {
	c, err := found(ctx, s, spec, dir)
	if err != nil {
		return nil, err
	}
	return &Cluster{c}, nil
}

// Do runs a task in member i, and decodes its result into result.
func (c *Cluster) Do(ctx context.Context, i int, task string, args, result any) error {
	b, err := json.Marshal(args)
	if err != nil {
		return err
	}
	a, err := c.c.members[i].ask(ctx, order{Do: doTask, Name: task, Args: b})
	if err != nil {
		return fmt.Errorf("member %d: %w", i, err)
	}
	return json.Unmarshal(a.Result, result)
}

// Leaders waits until every shard has a leader, and returns the leading members by shard number,
// counting from 1.
func (c *Cluster) Leaders(ctx context.Context) ([]int, error) {
	return c.c.leaders(ctx, c.c.spec.Shards)
}

// Pid returns the process ID of member i.
func (c *Cluster) Pid(i int) int { return c.c.members[i].Pid() }

// Kill ends member i without warning.
func (c *Cluster) Kill(i int) { c.c.members[i].Kill() }

// Shutdown stops member i gracefully and waits until it has exited.
func (c *Cluster) Shutdown(ctx context.Context, i int) error {
	_, err := c.c.members[i].ask(ctx, order{Do: doShutdown})
	c.c.members[i].end()
	return err
}

// Restart starts a stopped member in its directory and waits until it serves.
func (c *Cluster) Restart(ctx context.Context, i int) error { return c.c.start(ctx, i, true) }

// Close stops all members and waits until they have exited.
func (c *Cluster) Close() { c.c.end() }

// Memory returns the resident memory of this process, without file pages.
func Memory() (int64, error) { return memoryOf(os.Getpid()) }
