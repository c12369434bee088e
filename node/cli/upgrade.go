package cli

import (
	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node/admin"
)

func (a *app) upgradeCommand() *cobra.Command {
	return group("upgrade", "Finish an upgrade of oarlock", a.remote(&cobra.Command{
		Use:   "finish",
		Short: "Raise the cluster's format now, which rules out a rollback",
		Long: `Raise the cluster's format now, which rules out a rollback.

Without this command, a new format waits until all nodes with replicas have
supported it for 72 hours. The status command shows the time that is left.
The command changes nothing while a node with replicas is down, runs an older
binary or holds the format with --max-format.`,
	}, func(r *run) error {
		if err := r.confirm("Once the format has risen, older binaries cannot run in this cluster."); err != nil {
			return err
		}
		if err := r.do(r.client.FinishUpgrade); err != nil {
			return err
		}
		return r.done("The cluster has the newest format that all of its nodes accept.")
	}))
}

// upgrade prints for how long a rollback remains possible.
func (s *stream) upgrade(u *admin.Upgrade) {
	switch {
	case u == nil:
	case len(u.Obstacles) == 0:
		s.line("Rollback: possible for about %v; format %v waits until then, or for `oarlock upgrade finish`", span(u.Remaining.Duration()), u.Format)
	case u.Remaining > 0:
		s.line("Rollback: possible for at least %v; format %v also waits because %v", span(u.Remaining.Duration()), u.Format, joinSome(u.Obstacles, 3))
	default:
		s.line("Rollback: possible for now; format %v waits only because %v", u.Format, joinSome(u.Obstacles, 3))
	}
}
