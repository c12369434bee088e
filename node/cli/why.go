package cli

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node/admin"
)

func (a *app) whyCommand() *cobra.Command {
	var q admin.WhyQuery
	cmd := a.remote(&cobra.Command{
		Use: "why KEY", Short: "Show where a key runs, and when and why it has moved",
		Long: `Show where a key runs, since when, and its last changes of holder with their causes.
Without --set or --pool, the key stands for its shard.`,
		Example: "  oarlock why acme --set tenants",
		Args:    cobra.ExactArgs(1),
	}, func(r *run) error {
		q.Key = r.arg(0)
		h, err := ask(r, func(ctx context.Context) (admin.KeyHistory, error) { return r.client.Why(ctx, q) })
		if err != nil {
			return err
		}
		if err := r.result(h, func() { printKeyHistory(r, h) }); err != nil || h.Incomplete == "" {
			return err
		}
		return fmt.Errorf("the result is incomplete, because %s", h.Incomplete)
	})
	cmd.Flags().StringVar(&q.Set, "set", "", "show the key's task in `SET`, with its last restart and error")
	cmd.Flags().StringVar(&q.Pool, "pool", "", "show the key's partition in `POOL`")
	return cmd
}

func printKeyHistory(r *run, h admin.KeyHistory) {
	r.out.line("Placement:     %v", placementOf(h))
	r.out.line("Holder:        %v", cmp.Or(h.Holder, "none"))
	if h.Holder != "" {
		r.out.line("Since:         %v", cmp.Or(date(h.Since), "unknown"))
	}
	if h.Set != "" {
		restart, failure := text("none"), text("none")
		if x := h.LastRestart; x != nil {
			restart = text("%v on %v: %v", date(x.Time), x.Node, x.Cause)
		}
		if x := h.LastError; x != nil {
			failure = text("%v on %v: %v", date(x.Time), x.Node, x.Error)
		}
		r.out.line("State:         %v", h.State)
		r.out.line("Last restart:  %v", restart)
		r.out.line("Last error:    %v", failure)
	}
	r.out.line("")
	t := r.out.table("TIME FROM TO CAUSE")
	for _, c := range h.Changes {
		t.row(date(c.Time), c.From, c.To, c.Cause)
	}
	r.end(t, "No change of holder is recorded. The history covers up to seven days.")
}

func placementOf(h admin.KeyHistory) safe {
	switch {
	case h.PerKey:
		return text("per key")
	case h.Partition != nil:
		return text("partition %v of pool %v", *h.Partition, h.Pool)
	case h.Pool != "":
		return text("pool %v", h.Pool)
	}
	return text("shard %v", h.Shard)
}
