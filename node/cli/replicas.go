package cli

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
)

func (a *app) setReplicasCommand() *cobra.Command {
	choices := []string{"1", "3", "5", "7"}
	return a.remote(&cobra.Command{
		Use:   "set-replicas N",
		Short: "Change how many replicas each shard has",
		Long: `Change how many replicas each shard has, to 1, 3, 5 or 7. The shards grow or shrink
while they serve, as far as there are nodes. The status command shows the current
value. Nodes that are still configured with the old value keep starting.`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.FixedCompletions(choices, cobra.ShellCompDirectiveNoFileComp),
	}, func(r *run) error {
		replicas, err := strconv.Atoi(r.arg(0))
		if err != nil || !slices.Contains(choices, r.arg(0)) {
			return fmt.Errorf("%q is not a number of replicas: give 1, 3, 5 or 7", r.arg(0))
		}
		consequence := text("Each shard gets %v replicas, of which %v may fail.", replicas, replicas/2)
		if replicas == 1 {
			consequence = "Each shard keeps a single copy. Its data is lost with that node's disk."
		}
		if err := r.confirm("%v", consequence); err != nil {
			return err
		}
		if err := r.do(func(ctx context.Context) error { return r.client.SetReplicas(ctx, replicas) }); err != nil {
			return err
		}
		return r.done("Set to %v. The wait command returns once the replicas have moved.", count(replicas, "replica"))
	})
}
