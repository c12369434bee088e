package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"

	"github.com/spf13/cobra"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/storage/writeback"
	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
)

func completeFiles(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}

func (a *app) backupCommand() *cobra.Command {
	o := admin.BackupOptions{Unconfirmed: true}
	cmd := a.remote(&cobra.Command{
		Use:   "backup FILE",
		Short: "Save a backup of the running cluster",
		Long: `Save a backup of the running cluster, and verify every byte of it. If FILE is -,
the backup goes to standard output.`,
		Args: cobra.ExactArgs(1), ValidArgsFunction: completeFiles,
	}, func(r *run) error {
		info, err := r.saveBackup(r.arg(0), "Backing up", func(w io.Writer) (node.BackupInfo, error) { return r.client.Backup(r.ctx, w, &o) })
		if err != nil {
			return err
		}
		if err := r.client.ConfirmBackup(r.ctx, info); err != nil {
			r.log.line("Warning: the backup is saved, but the cluster may not have recorded its time: %v", err)
		}
		return r.describeSaved(r.arg(0), info)
	})
	cmd.Flags().BoolVar(&o.Stale, "stale", false, "need no quorum; the last writes, and whole shards, may be missing")
	return cmd
}

func (a *app) salvageCommand() *cobra.Command {
	return a.local(&cobra.Command{
		Use:   "salvage DIR FILE",
		Short: "Make a backup from the directory of a stopped node",
		Long: `Make a backup from the data directory of a stopped node, after a lost quorum. The
directory is not changed. The backup has only the shards of that node, and may
lack their last writes, so salvage every directory that is left. If FILE is -, the
backup goes to standard output.`,
		Args: cobra.ExactArgs(2),
	}, func(r *run) error {
		if err := settings.CheckDir(r.arg(0)); err != nil {
			return err
		}
		info, err := r.saveBackup(r.arg(1), "Salvaging", func(w io.Writer) (node.BackupInfo, error) { return node.Salvage(r.ctx, r.arg(0), w) })
		if err != nil {
			return err
		}
		return r.describeSaved(r.arg(1), info)
	})
}

// saveBackup stores what write produces.
func (r *run) saveBackup(path, title string, write func(io.Writer) (node.BackupInfo, error)) (info node.BackupInfo, err error) {
	if path == standardStream && r.out.terminal {
		return info, errors.New("a backup is not text: give a file, or redirect the output")
	}
	err = r.save(path, func(dst io.Writer) (err error) {
		p := r.progress("%v", title)
		defer p.clear()
		out := newStream(writeback.Paced(dst))
		info, err = write(io.MultiWriter(out, &meter{r: r, p: p}))
		return cmp.Or(out.err, err) // A full disk here is not the node's failure.
	})
	return info, err
}

func (r *run) describeSaved(path string, info node.BackupInfo) error {
	if path == standardStream {
		r.log.backup("Standard output", info)
		return nil
	}
	return r.report(info, func() { r.out.backup(path, info) })
}

func (a *app) inspectCommand() *cobra.Command {
	var shards bool
	cmd := a.local(&cobra.Command{
		Use:   "inspect FILE",
		Short: "Verify a backup and describe it",
		Long:  "Verify every byte of a backup and describe it. If FILE is -, standard input is read.",
		Args:  cobra.ExactArgs(1),
	}, func(r *run) error {
		in, err := r.openBackup(r.arg(0))
		if err != nil {
			return err
		}
		m := &meter{r: r, p: r.progress("Verifying")}
		if f, ok := in.(*os.File); ok {
			if stat, err := f.Stat(); err == nil && stat.Mode().IsRegular() {
				m.total = stat.Size()
			}
		}
		info, err := node.Inspect(io.TeeReader(in, m))
		m.p.clear()
		if err != nil {
			return fmt.Errorf("%s: %w", settings.InputName(r.arg(0)), err)
		}
		return r.report(info, func() {
			r.out.backup(settings.InputName(r.arg(0)), info)
			if !shards {
				return
			}
			r.out.line("")
			t := r.out.table("SHARD TIME INDEX REVISION RECORDS JOBS LOCKS SIZE")
			for _, s := range info.Shards {
				t.row(s.Shard, date(s.Time), s.Index, s.Revision, s.Records, s.Jobs, s.Locks, size(s.Bytes))
			}
			t.flush()
		})
	})
	cmd.Flags().BoolVar(&shards, "shards", false, "list each shard")
	return cmd
}

// backup describes a backup that was just written or verified.
func (s *stream) backup(name string, info node.BackupInfo) {
	var records, jobs int
	for _, shard := range info.Shards {
		records, jobs = records+shard.Records, jobs+shard.Jobs
	}
	s.line("%v: intact %v backup, %v", name, info.Source, size(info.Bytes))
	s.line("Taken:     %v", date(info.Time))
	s.line("Cluster:   %v, format %v", clusterLabel(info.ClusterName, info.Cluster), info.Format)
	s.line("Contents:  %v of %v, %v, %v", len(info.Shards), count(info.ShardCount, "shard"), count(records, "record"), count(jobs, "job"))
	if len(info.Missing) > 0 {
		s.line("Missing:   %v", base.ShardList(info.Missing))
	}
	notes(s, "Warnings", info.Warnings)
}

// report is like result for the reports of package node. As in the admin API, their tokens and
// revisions become JSON strings, because many programs would round them. Raft terms and
// indexes were released as numbers, so they get a second field.
func (r *run) report(v any, plain func()) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	b = regexp.MustCompile(`"(term|index)":(\d+)`).ReplaceAll(b, []byte(`$0,"${1}_str":"$2"`))
	numbers := regexp.MustCompile(`("(?:token|revision|base|id|session)":)(\d+)`)
	return r.result(json.RawMessage(numbers.ReplaceAll(b, []byte(`$1"$2"`))), plain)
}
