// Package worker is the process of one node. It reads a Spec from standard input, runs the
// workloads, and writes their events to standard output as lines of JSON. SIGTERM shuts the node
// down gracefully. The process exits at once when its input ends.
//
// The package is also compiled against releases, so it may use only the API of the oldest.
package worker

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/workload"
	"github.com/oarlock/oarlock/bench/internal/aging"
	"github.com/oarlock/oarlock/bench/internal/strain"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/nodetest/probe"
)

const (
	// Variable is set in the environment of a worker.
	Variable = "OARLOCK_CHAOS_WORKER"
	// ExitFailed is the exit status after the node has reported an error. A panic has status 2.
	ExitFailed = 3

	shutdownTimeout = 20 * time.Second
)

// A Spec tells a worker what to run.
type Spec struct {
	Node    int
	Process uint32
	// Config holds fields of node.Config by name, because releases differ in their fields.
	Config          json.RawMessage
	SnapshotEntries uint64
	Shards          int
	Load            float64
	Replaces        string
	Steady          bool // also run workload.Steady
	Strain          Strain
	Age             aging.Age // given to the cluster before this worker starts its workloads
	// Epoch is the reading of Clock at the start of the run.
	Epoch time.Duration
}

// A Strain impairs a node. Each Strain that follows the Spec on standard input replaces the last.
type Strain struct {
	Busy      int // goroutines that occupy the scheduler
	SyncDelay time.Duration
	FailWork  bool
	Overload  bool
}

// Clock reads a monotonic clock that all processes of the machine share.
func Clock() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &t) // fails only for an unknown clock
	return time.Duration(t.Nano())
}

// Main runs the worker and exits.
func Main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "worker:", err)
		os.Exit(ExitFailed)
	}
	os.Exit(0)
}

func run() error {
	terminated, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	var spec Spec
	in := json.NewDecoder(os.Stdin)
	if err := in.Decode(&spec); err != nil {
		return fmt.Errorf("read the spec: %w", err)
	}
	strains := make(chan Strain, 1)
	strains <- spec.Strain
	go func() { // stops with the process
		for s := (Strain{}); in.Decode(&s) == nil; {
			strains <- s
		}
		os.Exit(1)
	}()
	var config node.Config
	d := json.NewDecoder(bytes.NewReader(spec.Config))
	d.DisallowUnknownFields()
	if err := d.Decode(&config); err != nil {
		return fmt.Errorf("decode node.Config: %w", err)
	}
	web, err := listen(config.Bind)
	if err != nil {
		return err
	}
	r := recorder(spec)
	config.Logger = logger(r)
	n, err := probe.Open(context.Background(), config, spec.SnapshotEntries)
	if err != nil {
		return err
	}
	if err := spec.Age.Apply(terminated, n.Node, config, spec.Shards); err != nil {
		return fmt.Errorf("age the cluster: %w", err)
	}
	c := &workload.Client{Recorder: r, N: n.Node, Web: web, Shards: spec.Shards, Load: spec.Load, Term: n.Term, Replaces: spec.Replaces}
	if spec.Steady {
		c.Only = append(workload.All(), workload.Steady)
	}
	go applyStrains(n, c, strains) // stops with the process
	go c.Run(context.Background()) // stops with the process
	select {
	case <-n.Done():
		return fmt.Errorf("the node has stopped: %w", n.Err())
	case <-terminated.Done():
	}
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	if err := n.Shutdown(ctx); err != nil { // expected during a partition
		config.Logger.Warn("shutdown was not graceful", "err", err)
	}
	return nil
}

// listen opens a port for HTTP on the host that the node binds.
func listen(bind string) (*workload.Web, error) {
	host, _, err := net.SplitHostPort(bind)
	if err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	return &workload.Web{Listener: l, Dial: new(net.Dialer).DialContext}, err
}

func applyStrains(n *probe.Node, c *workload.Client, strains <-chan Strain) {
	for s := <-strains; ; {
		n.SlowDisk(s.SyncDelay)
		c.FailWork.Store(s.FailWork)
		if s.Busy > 0 {
			runtime.GOMAXPROCS(2) // The same number then means the same load on every machine.
		}
		ctx, stop := context.WithCancel(context.Background())
		go strain.Busy(ctx, s.Busy, strain.Poll) // stops at the next strain
		if s.Overload {
			go c.Overload(ctx) // stops soon after the next strain
		}
		s = <-strains
		stop()
	}
}

// recorder writes each event without buffering, so that the event survives a kill.
func recorder(spec Spec) *history.Recorder {
	var writing sync.Mutex
	out := json.NewEncoder(os.Stdout)
	return &history.Recorder{
		Node: spec.Node, Process: spec.Process,
		Now: func() time.Duration { return Clock() - spec.Epoch },
		Emit: func(e history.Event) {
			writing.Lock()
			defer writing.Unlock()
			_ = out.Encode(e) // fails only if the lab is gone
		},
	}
}

// logger writes to standard error, with the time of the run. It also records the snapshots that the
// node receives, which every release reveals only in a trace line of dragonboat.
func logger(r *history.Recorder) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{
		Level:      hclog.Trace,
		TimeFormat: "15:04:05.000",
		TimeFn:     func() time.Time { return time.Time{}.Add(r.Now()) },
		Exclude: func(level hclog.Level, msg string, _ ...any) bool {
			if strings.Contains(msg, "sent SnapshotReceived") {
				r.Record(history.Event{Kind: history.Snapshot})
			}
			return level < hclog.Info
		},
	})
}
