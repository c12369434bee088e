package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node/admin"
)

func (a *app) tasksCommand() *cobra.Command {
	var l listing
	var failing bool
	cmd := a.remote(&cobra.Command{
		Use: "list [SET [PREFIX]]", Short: "List the sets, or the tasks of a set with their holders and last errors",
		Args: cobra.MaximumNArgs(2), ValidArgsFunction: a.completeFirst(taskSetNames),
	}, func(r *run) error {
		if r.arg(0) == "" {
			return listTaskSets(r, &l, failing)
		}
		return listTasks(r, &l, failing)
	})
	l.flags(cmd)
	cmd.Flags().BoolVar(&failing, "failing", false, "list only what keeps failing")
	return group("tasks", "List and control the tasks of task sets", cmd, a.putTaskCommand(),
		a.changeTaskCommand("delete", "Remove a key from a set, which stops its task",
			"Task %v of %v stops, and its value and any pause are removed.", "Deleted %v from %v.", (*admin.Client).DeleteTask),
		a.changeTaskCommand("pause", "Stop a task until it is resumed", "", "Paused %v of %v.", (*admin.Client).PauseTask),
		a.changeTaskCommand("resume", "End the pause of a task", "", "Resumed %v of %v.", (*admin.Client).ResumeTask),
		a.changeTaskCommand("restart", "Stop a task and run it again, or fence a run that does not stop",
			"Task %v of %v restarts. If its run is already stopping and overruns, the next run starts beside it.",
			"Requested a restart of %v of %v.", (*admin.Client).RestartTask))
}

func (a *app) putTaskCommand() *cobra.Command {
	return a.remote(&cobra.Command{
		Use: "put SET KEY JSON", Short: "Add a key to a set, or change its value",
		Long: `Add a key to a set, or change its value, which restarts its task.
If JSON is -, the value is read from standard input.`,
		Example: `  oarlock tasks put tenants acme '{"Plan": "gold"}'`,
		Args:    cobra.ExactArgs(3), ValidArgsFunction: a.completeFirst(taskSetNames),
	}, func(r *run) error {
		set, key := r.arg(0), r.arg(1)
		value, err := r.readValue(r.arg(2))
		if err != nil {
			return fmt.Errorf("read the value: %w", err)
		}
		if err := r.do(func(ctx context.Context) error { return r.client.PutTask(ctx, set, key, value) }); err != nil {
			return err
		}
		return r.done("Put %v into %v.", key, set)
	})
}

// changeTaskCommand returns a command that changes one task. The texts warning and done take the key
// and the set. An empty warning needs no confirmation.
func (a *app) changeTaskCommand(verb, short, warning, done string, change func(*admin.Client, context.Context, string, string) error) *cobra.Command {
	return a.remote(&cobra.Command{
		Use: verb + " SET KEY", Short: short, Args: cobra.ExactArgs(2), ValidArgsFunction: a.completeFirst(taskSetNames),
	}, func(r *run) error {
		set, key := r.arg(0), r.arg(1)
		if warning != "" {
			if err := r.confirm(warning, key, set); err != nil {
				return err
			}
		}
		if err := r.do(func(ctx context.Context) error { return change(r.client, ctx, set, key) }); err != nil {
			return err
		}
		return r.done(done, key, set)
	})
}

func listTaskSets(r *run, l *listing, failing bool) error {
	if l.Where != (admin.Where{}) || l.limit != defaultLimit {
		return errors.New("--shard, --shard-key and --limit select tasks: give the name of a set")
	}
	sets, err := ask(r, r.client.TaskSets)
	if err != nil {
		return err
	}
	var unavailable []int
	for _, s := range sets {
		unavailable = append(unavailable, s.Unavailable...)
	}
	sets = slices.DeleteFunc(sets, func(s admin.TaskSet) bool { return failing && s.Failing == 0 })
	err = r.result(sets, func() {
		t := r.out.table("SET POOL TASKS HELD FAILING")
		for _, s := range sets {
			t.row(s.Name, s.Pool, s.Tasks, s.Held, s.Failing)
		}
		r.end(t, "No task sets.")
		notes(r.out, "Notes", taskSetNotes(sets))
	})
	return cmp.Or(err, incomplete(unavailable))
}

func taskSetNotes(sets []admin.TaskSet) (all []safe) {
	for _, s := range sets {
		if s.PerKey {
			all = append(all, text("%v: placed per key", s.Name))
		}
		if s.OnDemand {
			all = append(all, text("%v: starts tasks on demand", s.Name))
		}
		if s.Paused > 0 {
			all = append(all, text("%v: %v paused", s.Name, s.Paused))
		}
	}
	return all
}

func listTasks(r *run, l *listing, failing bool) error {
	get := func(ctx context.Context, q admin.Query) (admin.Page[admin.Task], error) {
		q.Prefix = r.arg(1)
		if failing {
			return r.client.FailingTasks(ctx, r.arg(0), q)
		}
		return r.client.Tasks(ctx, r.arg(0), q)
	}
	return list(r, get, l, nil, func(tasks []admin.Task) {
		t := r.out.table("KEY SHARD STATE HOLDER FAILURES FAILED ERROR")
		for _, x := range tasks {
			last := cmp.Or(x.LastError, &admin.TaskError{})
			t.row(x.Key, x.Shard, x.State, x.Holder, last.Failures, date(last.Time), last.Text)
		}
		r.end(t, "No tasks.")
	})
}

func taskSetNames(ctx context.Context, c *admin.Client, _ string) []string {
	sets, _ := c.TaskSets(ctx)
	return namesOf(sets, func(s admin.TaskSet) string { return s.Name })
}
