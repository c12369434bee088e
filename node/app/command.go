package app

import (
	"context"

	"github.com/oarlock/oarlock/node/cli"
	"github.com/oarlock/oarlock/node/internal/upper/service"
)

func isCommand(args []string) bool { return len(args) > 0 && args[0] == "oarlock" }

// runCommand runs the oarlock command.
func (o *Options) runCommand(ctx context.Context, args []string) error {
	cmd := cli.New(&cli.Options{URL: service.LocalURL()})
	cmd.SetArgs(args)
	cmd.SetOut(o.Stdout)
	cmd.SetErr(o.Stderr)
	return cmd.ExecuteContext(ctx)
}
