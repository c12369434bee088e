package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node/admin"
)

func (a *app) cronHistoryCommand() *cobra.Command {
	return a.remote(&cobra.Command{
		Use: "history NAME", Short: "Show a schedule's recent runs, newest first",
		Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeFirst(scheduleNames),
	}, func(r *run) error {
		runs, err := ask(r, func(ctx context.Context) ([]admin.ScheduleRun, error) { return r.client.ScheduleRuns(ctx, r.arg(0)) })
		if err != nil {
			return err
		}
		return r.result(runs, func() {
			t := r.out.table("DUE ATTEMPT OUTCOME NODE BEGAN TOOK ERROR")
			for _, x := range runs {
				t.row(date(x.Due), x.Attempt, x.Outcome, x.Node, date(x.Began), orNone(x.Took.Duration()), x.Error)
			}
			r.end(t, "No run is on record.")
		})
	})
}
