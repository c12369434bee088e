package cli

import (
	"cmp"
	"context"
	"errors"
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
	return group("tasks", "Show task sets, and the holders and last errors of their tasks", cmd)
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
	})
	return cmp.Or(err, incomplete(unavailable))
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
