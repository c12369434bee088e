package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
)

func (a *app) lockCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lock [flags] NAME -- COMMAND [ARGUMENT...]",
		Short: "Run a command while holding a lock",
		Long:  "Wait for the lock NAME, run COMMAND, and release the lock.\n\n" + holdHelp,
	}
	shared := cmd.Flags().Bool("shared", false, "share the lock with other holders that give --shared")
	permits := cmd.Flags().Int("permits", 0, "take one of the `N` permits of a semaphore")
	check := func() error {
		switch {
		case cmd.Flags().Changed("permits") && (*permits < 1 || *permits > fsm.MaxPermits):
			return fmt.Errorf("--permits %d: give 1 to %d", *permits, fsm.MaxPermits)
		case *shared && *permits != 0:
			return errors.New("give --shared or --permits, not both")
		}
		return nil
	}
	return a.holding(cmd, check, func(h *holder, shard *node.Shard) (err error) {
		var hold node.Hold
		o := &node.LockOptions{Wait: h.waitLeft(), Grace: h.lockDelay()}
		switch {
		case *permits > 0:
			hold, err = shard.Semaphore(h.ctx, h.arg(0), *permits, o)
		case *shared:
			hold, err = shard.RLock(h.ctx, h.arg(0), o)
		case h.flags.noWait:
			hold, err = shard.TryLock(h.ctx, h.arg(0), o)
		default:
			hold, err = shard.Lock(h.ctx, h.arg(0), o)
		}
		if err != nil {
			return err
		}
		return h.execute(hold)
	})
}
