package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node"
)

func (a *app) verifyCommand() *cobra.Command {
	return a.remote(&cobra.Command{
		Use:   "verify",
		Short: "Look for damaged files and for replicas that differ",
		Long: `Look for damaged files and for replicas that differ.

Each node verifies the checksums of its tables. The replicas of each shard then
compare their contents. The cluster does the same once a day. The check repairs
nothing, and has no time limit unless --timeout is given.

The exit code is 2 if damage was found. Replicas that lag or are absent are
listed as not checked, and do not change the exit code.`,
	}, func(r *run) error {
		report, err := r.verify()
		if err != nil {
			return err
		}
		if err := r.result(report, func() { r.out.verified(report) }); err != nil || len(report.Damaged) == 0 {
			return err
		}
		r.cmd.SilenceErrors = true // The output already shows the damage.
		return &verdictError{node.VerdictDegraded}
	})
}

func (r *run) verify() (node.VerifyReport, error) {
	ctx := r.ctx
	if r.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.timeout)
		defer cancel()
	}
	bar := r.progress("Verifying")
	defer bar.clear()
	return r.client.Verify(ctx, &node.VerifyOptions{Progress: func(p node.VerifyProgress) {
		if p.Comparing {
			bar.update(p.Done, p.Shards, text("%v of %v shards compared, %v MiB read", p.Done, p.Shards, p.Bytes>>20))
		} else {
			bar.update(0, 0, text("scrubbing, %v MiB read", p.Bytes>>20))
		}
	}})
}

func (s *stream) verified(r node.VerifyReport) {
	switch {
	case len(r.Damaged) > 0:
		s.line("Damage found on %v.", count(len(r.Damaged), "node"))
	case len(r.Skipped) > 0:
		s.line("No damage found, but the check is incomplete.")
	default:
		s.line("No damage found.")
	}
	s.line("Scrubbed %v, and compared the replicas of %v.", count(r.NodesScrubbed, "node"), count(r.ShardsCompared, "shard"))
	notes(s, "Problems", r.Problems)
	notes(s, "Not checked", r.Skipped)
}
