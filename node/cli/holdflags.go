package cli

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
)

const holdHelp = `COMMAND runs without a shell, with OARLOCK_FENCING_TOKEN set, and gets the standard streams
and signals. If the hold is lost, or this process is killed or stays stopped, COMMAND's
processes get SIGTERM and later SIGKILL before another holder can start.

The exit code is that of COMMAND, or: 119 processes left running (--strict), 122 held,
123 lost, 124 --timeout, 125 another error, 126 COMMAND cannot be executed, 127 COMMAND
was not found.`

// holdFlags are the flags that lock and once share.
type holdFlags struct {
	settings.Join
	where                                admin.Where
	wait, ttl, killAfter, connectTimeout time.Duration
	noWait, strict                       bool
	heldCode, lostCode                   uint8
}

// holding completes a command that runs the user's command under a hold. Unlike a local command, it
// passes signals on, and none of its errors has an exit code that commands commonly use.
func (a *app) holding(cmd *cobra.Command, check func() error, attempt attemptFunc) *cobra.Command {
	var o holdFlags
	o.Define("off")
	o.Set.DurationVar(&o.connectTimeout, "connect-timeout", 10*time.Second, "give up if the cluster does not answer within this time")
	f := cmd.Flags()
	o.AddTo(f)
	f.DurationVar(&o.wait, "wait", 0, "give up after waiting this long for another holder (default no limit)")
	f.BoolVar(&o.noWait, "no-wait", false, "give up at once if there is another holder")
	f.DurationVar(&o.ttl, "ttl", 10*time.Second, "how long the hold lasts without contact with the cluster")
	f.DurationVar(&o.killAfter, "kill-after", 5*time.Second, "time between SIGTERM and SIGKILL")
	f.BoolVar(&o.strict, "strict", false, "fail if COMMAND exits with 0 after a fatal signal, or leaves processes running")
	f.Uint8Var(&o.heldCode, "held-exit-code", exitHeld, "exit with `CODE` if there is another holder")
	f.Uint8Var(&o.lostCode, "lost-exit-code", exitLost, "exit with `CODE` if the hold was lost")
	whereFlags(cmd, &o.where)
	checkWhere := cmd.PreRunE
	cmd.Args, cmd.DisableFlagsInUseLine = cobra.ArbitraryArgs, true
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		return withExitCode(cmd, cmp.Or(checkWhere(cmd, args), cmd.ValidateFlagGroups(), o.check(cmd, args), check()))
	}
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return withExitCode(cmd, fmt.Errorf("%w\nUsage: %s", err, cmd.UseLine()))
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		h := &holder{run: &run{app: a, console: newConsole(cmd), cmd: cmd, ctx: cmd.Context(), args: args}, flags: &o}
		defer h.cleanUp()
		return withExitCode(cmd, h.hold(attempt))
	}
	return cmd
}

func (o *holdFlags) check(cmd *cobra.Command, args []string) error {
	switch {
	case cmd.ArgsLenAtDash() != 1 || len(args) < 2:
		return fmt.Errorf("give one name, then --, then the command\nUsage: %s", cmd.UseLine())
	case args[0] == "" || len(args[0]) > fsm.MaxName:
		return fmt.Errorf("the name has %d bytes: give 1 to %d", len(args[0]), fsm.MaxName)
	case o.noWait && cmd.Flags().Changed("wait"):
		return errors.New("give --wait or --no-wait, not both")
	case o.wait < 0:
		return fmt.Errorf("--wait %v is negative", o.wait)
	case o.ttl < time.Second || o.ttl > time.Hour:
		return fmt.Errorf("--ttl %v: give 1s to 1h", o.ttl)
	case o.killAfter < 0 || o.killAfter > 12*time.Hour:
		return fmt.Errorf("--kill-after %v: give 0s to 12h", o.killAfter)
	}
	return nil
}
