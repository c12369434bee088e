package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"strings"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/procs"
	"github.com/oarlock/oarlock/bench/chaos/internal/schedule"
	"github.com/oarlock/oarlock/bench/internal/aging"
)

// runLab runs the schedule on real processes and reports the result.
func runLab(ctx context.Context, o options, stdout io.Writer) (status int, err error) {
	out := log.New(stdout, "", 0)
	work, err := os.MkdirTemp("", "oarlock-chaos-data-")
	if err != nil {
		return exitBroken, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	config := procs.Config{
		Nodes: o.nodes, Shards: o.shards, Seed: o.seed, Secret: []byte(rand.Text() + rand.Text()),
		SnapshotEntries: o.snapshotEntries, Load: o.load, Patience: o.recoverWithin,
		Interrupted: ctx.Done(), Log: &history.Log{}, Steady: o.lasting != "", Severity: schedule.Severity(o.severity),
		Strain: o.strain,
	}
	if o.aged {
		// The logs stay below the size at which they are compacted, and together fit on a node's disk.
		config.Age = aging.Age{LogMiB: min(40, 160/o.shards), Timers: 40_000 / o.shards, Departed: 30}
		config.SnapshotEntries = 0
	}
	config.Binary, err = os.Executable()
	if err != nil {
		return exitBroken, err
	}
	if o.release != "" {
		out.Printf("Building release %s.", o.release)
		config.ReleaseFormat = releaseFormats()[o.release]
		config.Release, err = buildRelease(ctx, o.release, work)
		if err != nil {
			return exitBroken, fmt.Errorf("build release %s: %w", o.release, err)
		}
	}
	config.Machines, err = machines(o, filepath.Join(work, "disks"), out)
	if err != nil {
		return exitBroken, err
	}
	defer config.Machines.Close()
	return runSchedule(ctx, o, procs.New(config), out)
}

// runSchedule injects the faults that the options select, and reports the result.
func runSchedule(ctx context.Context, o options, cluster *procs.Cluster, out *log.Logger) (status int, err error) {
	faults, err := selectFaults(cluster.Faults(), o.faults)
	if err != nil {
		return exitBroken, err
	}
	lasting, err := selectLasting(cluster.LastingFaults(), o.lasting)
	if err != nil {
		return exitBroken, err
	}
	if lasting != nil {
		faults = nil
	}
	cluster.LogDir, err = outputDir(o.out)
	if err != nil {
		return exitBroken, err
	}
	title := fmt.Sprintf("Seed %d, %d nodes, %d shards, %v", o.seed, o.nodes, o.shards, o.duration)
	if o.aged {
		title += ", aged"
	}
	if o.release != "" {
		title += ", mixed with release " + o.release
	}
	out.Printf("%s. Logs are in %s.", title, cluster.LogDir)
	s := schedule.Schedule{
		Cluster: cluster, Nodes: o.nodes, Shards: o.shards, Faults: faults, Seed: o.seed, Duration: o.duration,
		RecoverWithin: o.recoverWithin, Lasting: lasting, Log: cluster.Log, Now: cluster.Now, Logf: out.Printf,
	}
	runErr := s.Run(ctx)
	cluster.Close()
	status, err = report(out, cluster.Log.Events(), names(faults), title, cluster.LogDir)
	err = errors.Join(runErr, err)
	switch {
	case status == exitViolation:
		out.Printf("FAIL. Repeat the schedule with the same flags and -seed %d.", o.seed)
	case err != nil:
		status = exitBroken
	case ctx.Err() != nil:
		out.Print("Interrupted. No violation so far.")
		status = exitInterrupted
	default:
		out.Print("PASS")
	}
	return status, err
}

// machines creates the machines that -network asks for.
func machines(o options, dir string, out *log.Logger) (procs.Machines, error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, err
	}
	if o.network != loopback {
		m, err := procs.Isolated(dir, o.nodes)
		if err == nil {
			return m, nil
		}
		if o.network == namespaces {
			return nil, fmt.Errorf("-network namespaces needs Linux namespaces, ip and nft: %w", err)
		}
		out.Printf("Cannot use namespaces and nftables: %v", err)
	}
	missing := names(append(schedule.NetworkFaults(nil), schedule.DiskFaults(nil)...))
	for _, f := range schedule.Severity(1).HardwareFaults(nil) {
		missing = append(missing, f.Name)
	}
	out.Printf("Running on loopback, which leaves out these faults: %s.", strings.Join(missing, ", "))
	return procs.Loopback(dir), nil
}

// outputDir creates the directory, or a temporary one if dir is empty. It removes the files of an
// earlier run, which could be mistaken for this run's.
func outputDir(dir string) (string, error) {
	if dir == "" {
		return os.MkdirTemp("", "oarlock-chaos-")
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if isLog, _ := filepath.Match("node-[0-9].log", e.Name()); isLog || e.Name() == historyFile {
			err = errors.Join(err, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	return dir, err
}
