package cli

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// readDecimals makes the numeric flags of cmd and its subcommands ignore leading zeros. Otherwise
// "--shard 010", as a loop over seq -w produces it, would be octal and select shard 8.
func readDecimals(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if kind := f.Value.Type(); strings.HasPrefix(strings.TrimPrefix(kind, "u"), "int") {
			f.Value = decimal{f.Value}
		}
	})
	for _, sub := range cmd.Commands() {
		readDecimals(sub)
	}
}

type decimal struct{ pflag.Value }

func (d decimal) Set(s string) error {
	if d.Value.Set(regexp.MustCompile(`^0+(\d)`).ReplaceAllString(s, "$1")) != nil {
		bits := cmp.Or(strings.TrimLeft(d.Type(), "uint"), "64")
		return fmt.Errorf("give a whole number that is not negative and fits in %s bits", bits)
	}
	return nil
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
		_, unknown := errors.AsType[*pflag.NotExistError](err)
		if _, malformed := errors.AsType[*pflag.InvalidSyntaxError](err); unknown || malformed {
			cmd.SilenceUsage = true // It would bury the hint.
			err = fmt.Errorf("%w\nSee %s --help. If this is a negative number or another argument that begins\n"+
				"with a dash, put -- before it and after all flags, as in: %s put KEY -- -1", err, cmd.CommandPath(), root.CommandPath())
		}
		if root.HasParent() {
			return root.Parent().FlagErrorFunc()(cmd, err)
		}
		return err
	})
}
