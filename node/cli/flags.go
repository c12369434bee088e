package cli

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
)

// readDecimals applies settings.ReadDecimals to cmd and its subcommands.
func readDecimals(cmd *cobra.Command) {
	settings.ReadDecimals(cmd.Flags())
	for _, sub := range cmd.Commands() {
		readDecimals(sub)
	}
}

// checkLifetime refuses a lifetime of zero. The API takes zero for "forever", which is the opposite
// of what a computed remainder of 0s means.
func (r *run) checkLifetime(flag string, d time.Duration) error {
	if r.cmd.Flags().Changed(flag) && d <= 0 {
		return fmt.Errorf("--%s %v: give a positive duration, or omit --%s to keep the record forever", flag, d, flag)
	}
	return nil
}

// explainDashes adds a hint to the error for an argument, such as -1, that was taken for a flag.
func explainDashes(root *cobra.Command) {
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		err = settings.CheckParseError(err)
		_, unknown := errors.AsType[*pflag.NotExistError](err)
		if _, malformed := errors.AsType[*pflag.InvalidSyntaxError](err); unknown || malformed {
			// The long usage text would distract from the hint.
			cmd.SilenceUsage = true
			err = fmt.Errorf("%w\nSee %s --help. If this is a negative number or another argument that begins\n"+
				"with a dash, put -- before it and after all flags, as in: %s put KEY -- -1", err, cmd.CommandPath(), root.CommandPath())
		}
		if root.HasParent() {
			return root.Parent().FlagErrorFunc()(cmd, err)
		}
		return err
	})
}
