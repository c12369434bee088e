package cli

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
)

const recoveryHoldReminder = `Jobs are held after a recovery: the recovered shards run no job, schedule, scheduled loop or alarm until you run "jobs resume".`

// recoverFlags are the flags of the recover command.
type recoverFlags struct {
	confirmation, backup string
	allowEmpty           bool
}

func (a *app) recoverCommand() *cobra.Command {
	var f recoverFlags
	cmd := a.remote(&cobra.Command{
		Use:   "recover",
		Short: "Continue shards that have lost their quorum for good",
		Long: `Continue the shards that have lost their quorum, without their missing nodes. Other
shards keep serving, and no process restarts.

By default the command only prints a plan. Use --confirm to carry out that plan, or
--yes to plan and recover in one step. An interrupted recovery is safe to repeat.

A recovery can lose acknowledged writes, so bring the missing nodes back if you can.
If they are only partitioned, they keep granting locks and running jobs, and only
fencing stops their effects.`,
	}, func(r *run) error { return r.recoverShards(f) })
	cmd.Flags().StringVar(&f.confirmation, "confirm", "", "carry out the plan that printed this `code`")
	cmd.Flags().StringVar(&f.backup, "backup", "", "use this `file` for shards of which no node has a newer copy")
	cmd.Flags().BoolVar(&f.allowEmpty, "allow-empty", false, "let shards without any copy start empty")
	return affectedByHold(cmd)
}

func (r *run) recoverShards(f recoverFlags) error {
	o := &node.RecoveryOptions{AllowEmpty: f.allowEmpty}
	if f.backup != "" {
		in, err := r.openBackup(f.backup)
		if err == nil {
			o.Backup, err = r.rewindable(in)
		}
		if err != nil {
			return err
		}
	}
	if !r.cmd.Flags().Changed("confirm") {
		plan, err := r.client.PlanRecovery(r.ctx, o)
		if err != nil {
			return err
		}
		if len(plan.Shards) == 0 {
			return r.result(plan, func() { r.out.line("Every shard has a quorum. There is nothing to recover.") })
		}
		if !r.yes {
			return r.result(plan, func() {
				r.out.recoveryPlan(plan)
				r.out.line("Nothing was changed. To accept these risks, repeat the command with:\n  --confirm %v", plan.Confirmation)
			})
		}
		r.log.recoveryPlan(plan)
		f.confirmation = plan.Confirmation
	}
	if err := r.client.Recover(r.ctx, f.confirmation, o); err != nil {
		return err
	}
	return r.done("Recovered. Each of these shards begins with one replica. The status command shows when a node may fail again.")
}

func (s *stream) recoveryPlan(plan node.RecoveryPlan) {
	s.line("These nodes are removed for good:")
	nodes := s.table("NAME ID")
	for _, n := range plan.Remove {
		nodes.row(n.Name, n.ID)
	}
	nodes.flush()
	s.line("\nThese shards continue:")
	shards := s.table("SHARD FROM ON ID MAY-BE-LOST")
	for _, x := range plan.Shards {
		shards.row(shardOrSystem(x.Shard), x.From, x.Node.Name, fmt.Sprintf("%.8s", x.Node.ID), x.MayBeLost)
	}
	shards.flush()
	s.line("")
	for _, consequence := range plan.Consequences {
		s.line("- %v", consequence)
	}
	s.line("")
}

func shardOrSystem(id int) string {
	if id == 0 {
		return "system"
	}
	return strconv.Itoa(id)
}

// recovered prints a line for the shards of each origin, and a line for the shards that hold their jobs.
func (s *stream) recovered(all []node.RecoveredShard) {
	var held []int
	var groups [][]node.RecoveredShard
	for _, x := range all {
		if x.JobsHeld {
			held = append(held, x.Shard)
		}
		// The system shard has no jobs and is rarely written, so its date would mislead.
		if x.Shard == 0 {
			continue
		}
		i := slices.IndexFunc(groups, func(g []node.RecoveredShard) bool {
			sameKind := g[0].From == x.From && g[0].DataTime.IsZero() == x.DataTime.IsZero()
			return sameKind && g[0].Time.Sub(x.Time).Abs() < time.Second
		})
		if i < 0 {
			groups = append(groups, []node.RecoveredShard{x})
		} else {
			groups[i] = append(groups[i], x)
		}
	}
	for _, group := range groups {
		var ids []int
		for _, x := range group {
			ids = append(ids, x.Shard)
		}
		oldest := slices.MinFunc(group, func(a, b node.RecoveredShard) int { return a.DataTime.Compare(b.DataTime) })
		s.line("Recovery: %v, %v%v", date(oldest.Time), base.ShardList(ids), recoveredFrom(oldest))
	}
	if len(held) > 0 {
		s.line("Held:     the jobs of %v", base.ShardList(held))
	}
}

func recoveredFrom(x node.RecoveredShard) safe {
	switch {
	case x.From == "":
		return ""
	case x.From == "empty":
		return ", without any data"
	case x.DataTime.IsZero():
		return text(", from a %v of unknown date", x.From)
	}
	return text(", from a %v of %v", x.From, date(x.DataTime))
}
