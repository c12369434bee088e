package cli

import (
	"errors"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node/internal/upper/service"
)

func (a *app) serveCommand() *cobra.Command {
	flags := service.NewFlags()
	cmd := a.local(&cobra.Command{
		Use:   "serve",
		Short: "Run a node without user code",
		Long: `Run a node that stores replicas, and serve its probes, metrics, admin API and dashboard.
SIGTERM, SIGHUP or Ctrl-C shuts it down gracefully, and a second Ctrl-C ends it at once.

Without an admin token, the API shows the cluster's status and changes nothing.
A flag takes precedence over its environment variable.`,
	}, func(r *run) error { return r.serve(flags) })
	// --token-file and --json replace the global flags, whose descriptions are for clients of the API.
	flags.AddTo(cmd.Flags())
	return cmd
}

// serve runs what package app runs, without work and in the command's own log format.
func (r *run) serve(flags *service.Flags) error {
	ctx, restore := service.OutliveTerminal(r.ctx)
	defer restore()
	config, err := flags.Load(r.input())
	if err != nil {
		return flags.Fatal(err)
	}
	if r.caFile+r.certFile+r.keyFile != "" {
		return flags.Fatal(errors.New("--ca-file, --cert-file and --key-file are for clients of the admin API: " +
			"use --tls-cert-file for the cluster port, or --listen-cert-file for HTTPS"))
	}
	stderr := r.cmd.ErrOrStderr()
	config.Logger = flags.Logger(stderr, flags.JSON)
	s := service.Service{Flags: flags, Input: r.input(), Config: config, Audit: flags.Slog(stderr, slog.LevelInfo)}
	return s.Run(ctx)
}
