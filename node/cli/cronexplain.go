package cli

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/base/cronexpr"
)

const maxDueTimes = 10_000

// A cronExplanation is the result of "cron explain".
type cronExplanation struct {
	Schedule string      `json:"schedule"`
	Fields   []cronField `json:"fields,omitempty"`
	Next     []time.Time `json:"next"`
	Notes    []string    `json:"notes,omitempty"`
	Warnings []string    `json:"warnings,omitempty"`
}

type cronField struct {
	Field   string `json:"field"`
	Text    string `json:"text"`
	Meaning string `json:"meaning"`
}

func (a *app) cronExplainCommand() *cobra.Command {
	var (
		zone, from string
		times      int
	)
	cmd := a.local(&cobra.Command{
		Use:     "explain EXPR",
		Short:   "Show how an expression is read, and its next due times",
		Example: "  oarlock cron explain '30 2 L * *' --zone Europe/Berlin",
		Args:    cobra.MinimumNArgs(1), ValidArgsFunction: cobra.NoFileCompletions,
	}, func(r *run) error {
		if len(r.args) > 1 {
			return errors.New("put the expression in quotes, because the shell splits it and replaces * with file names")
		}
		if times < 1 || times > maxDueTimes {
			return fmt.Errorf("--count %d: use 1 to %d", times, maxDueTimes)
		}
		loc, err := time.LoadLocation(zone)
		if err != nil {
			return fmt.Errorf("--zone: %w; use a name such as Europe/Berlin", err)
		}
		after := time.Now()
		if from != "" {
			after, err = parseTime(from)
			if err != nil {
				return fmt.Errorf("--from: %w", err)
			}
		}
		x, err := explainCron(r.arg(0), after.In(loc), times)
		if err != nil {
			return err
		}
		return r.result(x, func() { x.print(r.out) })
	})
	cmd.Flags().StringVar(&zone, "zone", "UTC", "the schedule's time `ZONE`")
	cmd.Flags().StringVar(&from, "from", "", "show the due times after `TIME` (default now)")
	cmd.Flags().IntVar(&times, "count", 5, "show `N` due times")
	return cmd
}

// explainCron reads an expression in the location of after.
func explainCron(expression string, after time.Time, times int) (*cronExplanation, error) {
	schedule, err := cron.Parse(expression, after.Location())
	if err != nil {
		return nil, err
	}
	expr, err := cronexpr.Parse(expression)
	if err != nil {
		return nil, err
	}
	x := &cronExplanation{Schedule: fmt.Sprint(schedule), Warnings: expr.Warnings}
	for t := schedule.Next(after); len(x.Next) < times && !t.IsZero(); t = schedule.Next(t) {
		x.Next = append(x.Next, t.In(after.Location()))
	}
	if expr.Interval > 0 {
		x.Notes = []string{"an interval is aligned in UTC, whatever the time zone and whenever the service starts"}
		return x, nil
	}
	x.Notes = expr.Notes()
	for _, d := range expr.Describe() {
		x.Fields = append(x.Fields, cronField(d))
	}
	return x, nil
}

func (x *cronExplanation) print(out *stream) {
	out.line("%v\n", x.Schedule)
	if len(x.Fields) > 0 {
		t := out.table("FIELD TEXT MEANING")
		for _, f := range x.Fields {
			t.row(f.Field, f.Text, f.Meaning)
		}
		t.flush()
		out.line("")
	}
	t := out.table("DAY DUE")
	for _, due := range x.Next {
		t.row(due.Format("Mon"), due.Format(time.RFC3339Nano))
	}
	t.flush()
	notes(out, "Notes", x.Notes)
	notes(out, "Warnings", x.Warnings)
}
