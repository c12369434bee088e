package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node/admin"
)

// shownRounds is how many closed rounds the command show prints.
const shownRounds = 10

func (a *app) loopsCommand() *cobra.Command {
	changes := a.changeCommands(loopNames,
		change{"pause", "Stop a loop from starting calls", "", "Paused %v.", (*admin.Client).PauseLoop},
		change{"resume", "End a pause, and catch up", "", "Resumed %v.", (*admin.Client).ResumeLoop},
		change{"trigger", "Repeat the latest round now, in a loop without a schedule",
			"%v repeats its latest round now, also for the keys that have succeeded.", "Triggered %v.", (*admin.Client).TriggerLoop},
		change{"delete", "Delete a loop that no process runs",
			"%v is deleted, with its progress, its failing keys and its missed rounds.", "Deleted %v.", (*admin.Client).DeleteLoop})
	return group("loops", "List and control loops", append(changes,
		a.listLoopsCommand(), a.showLoopCommand(), a.loopHistoryCommand(), a.failingKeysCommand(),
		a.skipRoundsCommand(), a.retryKeyCommand(), a.redoKeysCommand(), a.dropDebtsCommand())...)
}

func (a *app) listLoopsCommand() *cobra.Command {
	return a.remote(&cobra.Command{Use: "list", Short: "List the loops"}, func(r *run) error {
		all, err := ask(r, r.client.Loops)
		if err != nil {
			return err
		}
		return r.result(all, func() {
			t := r.out.table("NAME RUNS STATE FINISHED NEXT LATE FAILING")
			for _, l := range all {
				late := ""
				if l.Late > 0 {
					late = span(l.Late.Duration())
				}
				t.row(l.Name, loopPeriod(l), loopState(l), date(l.Finished), date(l.Next), late, l.Failing)
			}
			r.end(t, "No loops.")
		})
	})
}

func (a *app) showLoopCommand() *cobra.Command {
	return a.remote(&cobra.Command{
		Use: "show NAME", Short: "Show a loop's progress, its recent rounds, and its first failing keys",
		Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeFirst(loopNames),
	}, func(r *run) error {
		l, err := ask(r, func(ctx context.Context) (admin.LoopDetail, error) { return r.client.Loop(ctx, r.arg(0)) })
		if err != nil {
			return err
		}
		return r.result(l, func() {
			r.out.loopProgress(l)
			r.out.loopFailures(l)
			if len(l.Rounds) > 0 {
				r.out.line("")
				r.out.loopRounds(l.Rounds[max(len(l.Rounds)-shownRounds, 0):]).flush()
			}
		})
	})
}

func (a *app) skipRoundsCommand() *cobra.Command {
	return a.remote(&cobra.Command{
		Use: "skip NAME TIME", Short: "Skip a scheduled loop's unfinished rounds up to and including TIME",
		Long: `Skip a scheduled loop's unfinished rounds up to and including TIME.
A round in progress stops. Keys that have failed still owe the rounds that have listed them; see "oarlock loops drop".`,
		Example: "  oarlock loops skip invoices 2026-01-31T02:00:00Z",
		Args:    cobra.ExactArgs(2), ValidArgsFunction: a.completeFirst(loopNames),
	}, func(r *run) error {
		name := r.arg(0)
		through, err := parseTime(r.arg(1))
		if err != nil {
			return err
		}
		if err := r.confirm("The unfinished rounds of %v up to %v will not run. This cannot be undone.", name, date(through)); err != nil {
			return err
		}
		if err := r.do(func(ctx context.Context) error { return r.client.SkipLoopRounds(ctx, name, through) }); err != nil {
			return err
		}
		// The skip has happened, so a status that cannot be read must not fail the command.
		if l, _ := ask(r, func(ctx context.Context) (admin.LoopDetail, error) { return r.client.Loop(ctx, name) }); l.Owing > 0 {
			return r.done(`Skipped the rounds of %v up to %v. The debts of %v remain: "oarlock loops drop" gives them up.`,
				name, date(through), count(l.Owing, "key"))
		}
		return r.done("Skipped the rounds of %v up to %v.", name, date(through))
	})
}

// loop prints the line of the status that says whether a loop's latest round has finished.
func (s *stream) loop(l admin.Loop) {
	state := text("the round of %v has finished", date(l.Finished))
	if l.Finished.IsZero() {
		state = "no round has finished"
	}
	if obstacles := loopObstacles(l); len(obstacles) > 0 {
		state += text("; %v", join(obstacles))
	} else if l.InRound() {
		state += text("; the round of %v is running", date(l.Round))
	}
	if l.Late > 0 {
		state += text("; late by %v", l.Late.Duration())
	}
	if l.Failing > 0 {
		state += text("; %v failing", count(l.Failing, "key"))
	}
	s.line("Loop:     %v, %v: %v", l.Name, loopPeriod(l), state)
}

func (s *stream) loopProgress(l admin.LoopDetail) {
	s.line("Loop:     %v, %v", l.Name, loopPeriod(l.Loop))
	s.line("State:    %v", loopState(l.Loop))
	if l.Late > 0 {
		s.line("Late:     by %v", span(l.Late.Duration()))
	}
	if !l.Round.IsZero() {
		s.line("Round:    %v; finished in %v of %v, with %v done", date(l.Round), l.PartsFinished, count(l.Parts, "part"), keysDone(l.Loop))
	}
	if !l.Repeating && !l.RepeatedAt.IsZero() {
		s.line("Repeat:   finished at %v", date(l.RepeatedAt))
	}
	s.line("Finished: %v", finishedRound(l.Loop))
	if l.Scheduled && l.InRound() { // Next is then a past due time.
		s.line("Open:     the round of %v", date(l.Next))
	} else if !l.Next.IsZero() {
		s.line("Next:     %v", date(l.Next))
	}
	if l.Waiting > 0 && l.MoreWaiting {
		s.line("Waiting:  at least %v", count(l.Waiting, "round"))
	} else if l.Waiting > 0 {
		s.line("Waiting:  %v", count(l.Waiting, "round"))
	}
	if !l.Skipped.IsZero() {
		s.line("Skipped:  all rounds up to %v", date(l.Skipped))
	}
}

func (s *stream) loopFailures(l admin.LoopDetail) {
	if l.Error != "" {
		s.line("Error:    %v", l.Error)
	}
	if l.ListingsFailing > 0 {
		s.line("Listing:  fails in %v of %v: %v", l.ListingsFailing, count(l.Parts, "part"), l.ListingError)
	} else if l.ListingError != "" {
		s.line("Listing:  put off: %v", l.ListingError)
	}
	if l.Requests > 0 {
		s.line("Requests: %v to run or drop a key, which no worker has taken yet", l.Requests)
	}
	s.line("Failing:  %v", count(l.Failing, "key"))
	if len(l.Failures) == 0 {
		return
	}
	s.line("")
	s.loopKeys(l.Failures).flush()
	if more := l.Failing - len(l.Failures); more > 0 {
		s.line(`and %v more; "oarlock loops failing" lists them all`, more)
	}
}

func keysDone(l admin.Loop) safe {
	switch {
	case l.Keys == 0:
		return show(count(l.Done, "key"))
	case l.KeysEstimated:
		return text("%v of about %v", l.Done, count(l.Keys, "key"))
	}
	return text("%v of %v", l.Done, count(l.Keys, "key"))
}

func finishedRound(l admin.Loop) safe {
	if l.Finished.IsZero() {
		return "no round"
	}
	round := text("the round of %v", date(l.Finished))
	if !l.FinishedAt.IsZero() {
		round += text(", at %v", date(l.FinishedAt))
	}
	if l.Took > 0 {
		round += text("; it took %v", l.Took.Duration())
	}
	return round
}

func loopPeriod(l admin.Loop) safe {
	switch {
	case l.Schedule != "":
		return show(l.Schedule)
	case l.Scheduled:
		return "on a schedule"
	}
	return text("every %v", l.Every.Duration())
}

func loopState(l admin.Loop) safe {
	switch obstacles := loopObstacles(l); {
	case len(obstacles) > 0:
		return join(obstacles)
	case l.Repeating:
		return "repeating"
	case l.InRound():
		return "running"
	}
	return "idle"
}

// loopObstacles returns all reasons why a loop starts no calls, because each has its own remedy.
func loopObstacles(l admin.Loop) (reasons []string) {
	if l.Unattended {
		reasons = append(reasons, "no process runs it")
	}
	if l.Held {
		reasons = append(reasons, "held")
	}
	if l.Paused {
		reasons = append(reasons, "paused")
	}
	if l.ListingsFailing > 0 {
		reasons = append(reasons, "listing fails")
	}
	return reasons
}

func loopNames(ctx context.Context, c *admin.Client, _ string) []string {
	all, _ := c.Loops(ctx)
	return namesOf(all, func(l admin.Loop) string { return l.Name })
}
