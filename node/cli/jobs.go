package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
)

func (a *app) jobsCommand() *cobra.Command {
	return group("jobs", "List, forget, complete and resume jobs",
		a.jobsListCommand(), a.jobsForgetCommand(), a.jobsCompleteCommand(), a.jobsHeldCommand(), a.jobsResumeCommand())
}

func (a *app) jobsListCommand() *cobra.Command {
	var (
		l     listing
		since string
	)
	cmd := a.remote(&cobra.Command{Use: "list [PREFIX]", Short: "List jobs", Args: cobra.MaximumNArgs(1)}, func(r *run) error {
		var match func(admin.Job) bool
		if since != "" {
			t, err := parseTime(since)
			if err != nil {
				return err
			}
			match = func(j admin.Job) bool { return !j.Completed.Before(t) }
		}
		return list(r, r.client.Jobs, &l, match, func(jobs []admin.Job) {
			t := r.out.table("SHARD NAME STATE ATTEMPT TOKEN NODE WAITERS COMPLETED")
			for _, j := range jobs {
				t.row(j.Shard, j.Name, j.State, j.Attempt, orNone(j.Token), j.Node, orNone(j.Waiters), date(j.Completed))
			}
			r.end(t, "No jobs.")
		})
	})
	l.flags(cmd)
	cmd.Flags().StringVar(&l.State, "state", "", "only jobs in `STATE`: waiting, running or done")
	cmd.Flags().StringVar(&since, "since", "", "only jobs completed at `TIME` or later, such as 2026-01-31T02:00:00Z")
	cmd.Flags().BoolVar(&l.Values, "results", false, "include the results in the JSON")
	_ = cmd.RegisterFlagCompletionFunc("state", cobra.FixedCompletions([]string{"waiting", "running", "done"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

func (r *run) findJob(w admin.Where, name string) (admin.Job, bool, error) {
	return find(r, r.client.Jobs, w, "job", name, func(j admin.Job) (int, admin.Text) { return j.Shard, j.Name })
}

func (a *app) jobsForgetCommand() *cobra.Command {
	var w admin.Where
	cmd := a.remote(&cobra.Command{
		Use: "forget NAME", Short: "Delete the record of a job, so that it runs again",
		Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeFirst(jobNames),
	}, func(r *run) error {
		j, ok, err := r.findJob(w, r.arg(0))
		if err != nil || !ok {
			return cmp.Or(err, fmt.Errorf("job %q: %w", r.arg(0), node.ErrNotFound))
		}
		if err := r.confirm("Job %v in shard %v is %v. Without its record, it runs again.", j.Name, j.Shard, j.State); err != nil {
			return err
		}
		if err := r.do(func(ctx context.Context) error { return r.client.ForgetJob(ctx, admin.Where{Shard: j.Shard}, r.arg(0)) }); err != nil {
			return err
		}
		return r.done("Forgot job %v in shard %v.", j.Name, j.Shard)
	})
	whereFlags(cmd, &w)
	return cmd
}

func (a *app) jobsCompleteCommand() *cobra.Command {
	var (
		w      admin.Where
		result string
		keep   time.Duration
	)
	cmd := a.remote(&cobra.Command{
		Use:   "complete NAME",
		Short: "Record a job as completed without running it",
		Long: `Record a job as completed without running it, for example one that ran after the
backup from which the cluster was restored. Give the shard in which the service
runs the job: a record in another shard does not stop it.`,
		Args: cobra.ExactArgs(1),
	}, func(r *run) error {
		if err := r.checkLifetime("keep", keep); err != nil {
			return err
		}
		if err := r.confirm("Job %v counts as completed and will not run.", r.arg(0)); err != nil {
			return err
		}
		err := r.do(func(ctx context.Context) error { return r.client.CompleteJob(ctx, w, r.arg(0), []byte(result), keep) })
		if errors.Is(err, node.ErrAlreadyDone) {
			return r.done("Job %v was already completed.", r.arg(0))
		} else if err != nil {
			return err
		}
		return r.done("Recorded job %v as completed.", r.arg(0))
	})
	whereFlags(cmd, &w)
	cmd.MarkFlagsOneRequired("shard", "shard-key")
	cmd.Flags().StringVar(&result, "result", "", "the `TEXT` that RunOnce returns from now on")
	cmd.Flags().DurationVar(&keep, "keep", 0, "delete the record after this long (default never)")
	return cmd
}

func (a *app) jobsHeldCommand() *cobra.Command {
	return a.remote(&cobra.Command{
		Use: "held", Short: "List the jobs that wait on the node at --url after a restore or a recovery",
	}, func(r *run) error {
		held, err := ask(r, r.client.HeldJobs)
		if err != nil {
			return err
		}
		return r.result(held, func() {
			t := r.out.table("SHARD NAME WAITERS")
			for _, j := range held {
				t.row(j.Shard, j.Name, j.Waiters)
			}
			r.end(t, "No jobs are waiting on this node.")
		})
	})
}

func (a *app) jobsResumeCommand() *cobra.Command {
	return a.remote(&cobra.Command{Use: "resume", Short: "Let jobs and schedules run after a restore or a recovery"}, func(r *run) error {
		if err := r.confirm("Jobs start again. Any job whose completion the restore or recovery lost runs a second time, unless it was marked complete."); err != nil {
			return err
		}
		if err := r.do(r.client.ResumeJobs); err != nil {
			return err
		}
		return r.done("Jobs are resumed.")
	})
}
