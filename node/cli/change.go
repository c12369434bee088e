package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node/admin"
)

// A change is a command that changes one schedule or loop, which its only argument names.
type change struct {
	verb, short string
	// The texts warning and done take the name. An empty warning needs no confirmation.
	warning, done string
	apply         func(*admin.Client, context.Context, string) error
}

func (a *app) changeCommands(names namesFunc, changes ...change) (commands []*cobra.Command) {
	for _, c := range changes {
		cmd := &cobra.Command{Use: c.verb + " NAME", Short: c.short, Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeFirst(names)}
		commands = append(commands, a.remote(cmd, c.run))
	}
	return commands
}

func (c change) run(r *run) error {
	name := r.arg(0)
	if c.warning != "" {
		if err := r.confirm(c.warning, name); err != nil {
			return err
		}
	}
	if err := r.do(func(ctx context.Context) error { return c.apply(r.client, ctx, name) }); err != nil {
		return err
	}
	return r.done(c.done, name)
}
