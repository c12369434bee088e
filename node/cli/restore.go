package cli

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
)

func (a *app) restoreCommand() *cobra.Command {
	var (
		o        node.RestoreOptions
		minToken uint64
	)
	cmd := a.local(&cobra.Command{
		Use:   "restore DIR FILE...",
		Short: "Create the first node of a new cluster from backups",
		Long: `Create the first node of a new cluster in the empty directory DIR. With several
backups, each shard comes from its newest copy. The command shows what would be
lost, and asks before it writes. If a FILE is -, standard input is read. A pipe
is first copied to a temporary file.

The old cluster must be stopped for good. In the new one, jobs and schedules are
held until you run "jobs resume".`,
		Args: cobra.MinimumNArgs(2),
	}, func(r *run) error {
		o.MinToken = node.Token(minToken)
		return r.confirmAndRestore(r.args[0], r.args[1:], o)
	})
	f := cmd.Flags()
	f.BoolVar(&o.DryRun, "dry-run", false, "verify and report, but write nothing")
	f.BoolVar(&o.AllowMissing, "allow-missing", false, "let shards that are in no backup start empty")
	f.BoolVar(&o.IgnoreClock, "ignore-clock", false, "continue although this machine's clock is before the backup's time")
	f.IntVar(&o.Replicas, "replicas", 0, "replicas of each shard (default as in the old cluster)")
	f.Uint64Var(&minToken, "min-token", 0, "make all new tokens exceed `TOKEN`")
	return cmd
}

func (r *run) confirmAndRestore(dir string, paths []string, o node.RestoreOptions) error {
	if err := settings.CheckDir(dir); err != nil {
		return err
	}
	from, names := make([]io.ReadSeeker, len(paths)), namesOf(paths, settings.InputName)
	for i, path := range paths {
		in, err := r.openBackup(path)
		if err == nil {
			from[i], err = r.rewindable(in)
		}
		if err != nil {
			return err
		}
	}
	if !o.DryRun && !r.yes {
		preview := o
		preview.DryRun = true
		report, err := r.restore(dir, from, preview)
		if err != nil {
			return err
		}
		r.log.restoreReport(report, names)
		if err := r.confirm("\nA new cluster is created in %v. The old cluster must never run again.", dir); err != nil {
			return err
		}
	}
	report, err := r.restore(dir, from, o)
	if err != nil {
		return err
	}
	return r.report(report, func() {
		if o.DryRun || r.yes {
			r.out.restoreReport(report, names)
			r.out.line("")
		}
		if o.DryRun {
			r.out.line("This was a dry run. Nothing was written.")
			return
		}
		r.out.line("Restored into %v as cluster %v.", dir, report.Cluster)
		r.out.line("Start a node in that directory, and join the others with empty directories.")
		r.out.line(`Jobs are held until you run "jobs resume".`)
	})
}

func (r *run) restore(dir string, from []io.ReadSeeker, o node.RestoreOptions) (node.RestoreReport, error) {
	p := r.progress("Restoring")
	if o.DryRun {
		p = r.progress("Verifying")
	}
	defer p.clear()
	o.Progress = func(x node.BackupProgress) {
		p.update(x.ShardsDone, x.Shards, text("%v of %v, %v", x.ShardsDone, count(x.Shards, "shard"), size(x.Bytes)))
	}
	return node.Restore(r.ctx, dir, from, &o)
}

// restoreReport summarises a restore. Its length does not depend on the number of shards.
func (s *stream) restoreReport(report node.RestoreReport, paths []string) {
	var (
		records, jobs, sessions, ephemeral int
		locks, unfinished, lost            []safe
		order                              []string
	)
	bySource, byLoss := map[int][]int{}, map[string][]int{}
	for _, x := range report.Shards {
		records, jobs = records+x.Copy.Records, jobs+x.Copy.Jobs
		sessions, ephemeral = sessions+len(x.Sessions), ephemeral+len(x.EphemeralKeys)
		bySource[x.From] = append(bySource[x.From], x.Shard)
		if x.MayBeLost != "" {
			if byLoss[x.MayBeLost] == nil {
				order = append(order, x.MayBeLost)
			}
			byLoss[x.MayBeLost] = append(byLoss[x.MayBeLost], x.Shard)
		}
		for _, l := range x.Locks {
			locks = append(locks, text("%v %v in shard %v", l.Kind, l.Name, x.Shard))
		}
		for _, name := range x.UnfinishedJobs {
			unfinished = append(unfinished, text("%v in shard %v", name, x.Shard))
		}
	}
	for _, why := range order {
		lost = append(lost, text("%v: %v", clip(base.ShardList(byLoss[why])), why))
	}
	s.line("Old cluster:  %v", report.FromCluster)
	s.line("Contents:     %v, %v, %v", count(len(report.Shards), "shard"), count(records, "record"), count(jobs, "job"))
	for i, path := range paths {
		if len(bySource[i]) > 0 {
			s.line("Source:       %v for %v", path, clip(base.ShardList(bySource[i])))
		}
	}
	if missing := bySource[-1]; len(missing) > 0 {
		s.line("Empty:        %v", base.ShardList(missing))
	}
	s.line("Dropped:      %v, %v, %v", count(sessions, "session"), count(len(locks), "lock"), count(ephemeral, "ephemeral record"))
	s.line("New tokens:   above %v", report.Base)
	notes(s, "May be lost", lost)
	notes(s, "Dropped locks", locks)
	notes(s, "Unfinished jobs", unfinished)
	notes(s, "Warnings", report.Warnings)
}
