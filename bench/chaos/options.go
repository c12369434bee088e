package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/schedule"
	"github.com/oarlock/oarlock/bench/chaos/internal/worker"
)

// Values of -network.
const (
	auto       = "auto"
	namespaces = "namespaces"
	loopback   = "loopback"
)

type options struct {
	duration, recoverWithin       time.Duration
	seed, snapshotEntries         uint64
	nodes, shards                 int
	load, severity                float64
	faults, network, release, out string
	lasting                       string
	aged                          bool
	strain                        worker.Strain
}

func parseOptions(args []string, stderr io.Writer) (o options, err error) {
	f := flag.NewFlagSet("chaos", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.DurationVar(&o.duration, "time", time.Minute, "how long to inject faults, or to measure a lasting fault")
	f.Uint64Var(&o.seed, "seed", 0, "seed of the fault schedule (default random)")
	f.StringVar(&o.faults, "faults", "", "comma-separated `names` of the faults to inject (default all)")
	f.StringVar(&o.lasting, "lasting", "", "inject only the lasting fault of this `name`, such as slow-links")
	f.Float64Var(&o.severity, "severity", 1, "factor for the delays, losses and pauses of a lasting fault, 0.1 to 2.5")
	f.IntVar(&o.strain.Busy, "busy", 0, "number of goroutines that keep every node's process busy for the whole run")
	f.DurationVar(&o.strain.SyncDelay, "sync-delay", 0, "time that is added to every node's syncs for the whole run")
	f.BoolVar(&o.aged, "aged", false, "begin with long logs, many timers and many departed members; implies -snapshot-entries 0")
	f.IntVar(&o.nodes, "nodes", 5, "number of nodes, 3 to 9")
	f.IntVar(&o.shards, "shards", 4, "number of shards, 1 to 64")
	f.Float64Var(&o.load, "load", 1, "factor for the rate of calls, 0.1 to 100")
	f.Uint64Var(&o.snapshotEntries, "snapshot-entries", 50, "log entries between snapshots; 0 is as in production")
	f.StringVar(&o.release, "release", "", "mix in the binary of this `version`, such as 0.12.0")
	f.StringVar(&o.network, "network", auto, "namespaces, loopback, or auto for namespaces where they work")
	f.DurationVar(&o.recoverWithin, "recover-within", 2*time.Minute, "how long the cluster may take to recover after healing")
	f.StringVar(&o.out, "out", "", "`directory` for the timeline and the logs (default a new temporary one)")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	if o.seed == 0 {
		o.seed = 1 + rand.Uint64N(1e9)
	}
	require := func(ok bool, format string, args ...any) {
		if !ok {
			err = errors.Join(err, fmt.Errorf(format, args...))
		}
	}
	require(f.NArg() == 0, "unexpected argument %q: give flags only", f.Arg(0))
	require(o.duration > 0, "-time is %v: give a positive duration", o.duration)
	require(o.recoverWithin > 0, "-recover-within is %v: give a positive duration", o.recoverWithin)
	require(o.nodes >= 3 && o.nodes <= 9, "-nodes is %d: give 3 to 9", o.nodes)
	require(o.shards >= 1 && o.shards <= 64, "-shards is %d: give 1 to 64", o.shards)
	require(o.load >= 0.1 && o.load <= 100, "-load is %v: give 0.1 to 100", o.load)
	require(o.severity >= 0.1 && o.severity <= 2.5, "-severity is %v: give 0.1 to 2.5", o.severity)
	require(o.strain.Busy >= 0, "-busy is %d: give at least 0", o.strain.Busy)
	require(o.strain.SyncDelay >= 0, "-sync-delay is %v: give at least 0", o.strain.SyncDelay)
	versions := slices.Sorted(maps.Keys(releaseFormats()))
	require(o.release == "" || slices.Contains(versions, o.release), "-release is %q: give one of %s", o.release, strings.Join(versions, ", "))
	require(o.lasting != "" || o.severity == 1, "-severity needs -lasting")
	require(o.lasting == "" || o.faults == "", "-lasting cannot be combined with -faults")
	require(o.lasting == "" || o.duration >= time.Second, "-time is %v: give at least 1s with -lasting", o.duration)
	require(slices.Contains([]string{auto, namespaces, loopback}, o.network), "-network is %q: give auto, namespaces or loopback", o.network)
	return o, err
}

// selectFaults returns the faults with the given comma-separated names, or all if there are none.
func selectFaults(all []schedule.Fault, list string) (selected []schedule.Fault, err error) {
	if list == "" {
		return all, nil
	}
	wanted := strings.Split(strings.ReplaceAll(list, " ", ""), ",")
	for _, name := range wanted {
		if !slices.Contains(names(all), name) {
			return nil, fmt.Errorf("-faults: %q is not available: give some of %s", name, strings.Join(names(all), ", "))
		}
	}
	// A name that is given twice counts once: two wipes in one round would destroy a quorum.
	return slices.DeleteFunc(all, func(f schedule.Fault) bool { return !slices.Contains(wanted, f.Name) }), nil
}

func names(faults []schedule.Fault) (all []string) {
	for _, f := range faults {
		all = append(all, f.Name)
	}
	return all
}
