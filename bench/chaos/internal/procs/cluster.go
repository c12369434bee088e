// Package procs runs the nodes of the lab as real processes.
package procs

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/schedule"
	"github.com/oarlock/oarlock/bench/chaos/internal/worker"
	"github.com/oarlock/oarlock/bench/internal/aging"
)

// Config describes a Cluster.
type Config struct {
	Machines      Machines
	Nodes, Shards int
	// Binary is the worker of this tree. Release, if not empty, is the worker of a release.
	// Each start of a node then picks one of the two at random.
	Binary, Release string
	// ReleaseFormat is the newest cluster format that the release supports.
	ReleaseFormat uint32
	// Steady adds the workload that is measured during a lasting fault of the given Severity.
	Steady          bool
	Severity        schedule.Severity
	Seed            uint64
	Secret          []byte
	SnapshotEntries uint64
	Load            float64
	// Age is given to the cluster once all nodes have started.
	Age aging.Age
	// Strain applies to every node for the whole run.
	Strain worker.Strain
	// Patience limits the wait for a node to open or to shut down.
	Patience time.Duration
	// Interrupted, when closed, ends those waits.
	Interrupted <-chan struct{}
	Log         *history.Log
	LogDir      string
}

// A Cluster implements schedule.Cluster. Its methods must be called from one goroutine.
type Cluster struct {
	Config
	epoch     time.Duration
	rand      *rand.Rand
	members   []member
	processes uint32
	recorder  *history.Recorder
}

// A member is a node, up or down.
type member struct {
	process  *process // nil before the first start
	addr     string   // where the node last listened; empty after a move
	replaces string   // its UUID before a wipe; kept until the next stop, which follows a recovery
}

// New returns a cluster whose nodes are all down.
func New(config Config) *Cluster {
	c := &Cluster{
		Config: config, epoch: worker.Clock(), rand: rand.New(rand.NewPCG(config.Seed, 1)),
		members: make([]member, config.Nodes), processes: 1,
	}
	c.recorder = &history.Recorder{Process: c.processes, Now: c.Now, Emit: c.Log.Add}
	return c
}

// Now returns the time since New.
func (c *Cluster) Now() time.Duration { return worker.Clock() - c.epoch }

// Faults returns all faults that the cluster supports.
func (c *Cluster) Faults() []schedule.Fault {
	filled := func(i int) { c.members[i].process.mayFail.Store(true) }
	faults := append(schedule.ProcessFaults(c), c.Machines.Faults(filled)...)
	return append(faults, schedule.Overload(c.overload))
}

// LastingFaults returns all lasting faults that the cluster supports.
func (c *Cluster) LastingFaults() []schedule.LastingFault {
	faults := append(c.Severity.ProcessFaults(c, c.slowDisk), c.Severity.AllSlowDisks(c.slowDisk), c.Severity.AllBusy(c.busy))
	faults = append(faults, schedule.FailingWork(c.failWork))
	if hardware, ok := c.Machines.(schedule.Hardware); ok {
		faults = append(faults, c.Severity.HardwareFaults(hardware)...)
	}
	return faults
}

func (c *Cluster) slowDisk(i int, delay time.Duration) {
	c.addStrain(i, worker.Strain{SyncDelay: delay})
}

func (c *Cluster) busy(i, goroutines int) { c.addStrain(i, worker.Strain{Busy: goroutines}) }

func (c *Cluster) failWork(i int, on bool) { c.addStrain(i, worker.Strain{FailWork: on}) }

func (c *Cluster) overload(i int, on bool) { c.addStrain(i, worker.Strain{Overload: on}) }

// addStrain sets what the running process of node i bears in addition to Config.Strain.
func (c *Cluster) addStrain(i int, s worker.Strain) {
	s.Busy, s.SyncDelay = s.Busy+c.Strain.Busy, s.SyncDelay+c.Strain.SyncDelay
	_ = c.members[i].process.child.Send(s) // fails only if the process has exited, which is reported
}

// Start starts node i unless it is running, and waits until it has opened.
func (c *Cluster) Start(i int) error {
	m := &c.members[i]
	if m.process.running() && m.process.stopping.Load() {
		c.await(m.process, nil)
	}
	if m.process.running() {
		return nil
	}
	binary := c.Binary
	if c.Release != "" && (m.process == nil && i%2 == 1 || m.process != nil && c.rand.IntN(2) == 0) {
		binary = c.Release
	}
	config, err := json.Marshal(c.nodeConfig(i))
	if err != nil {
		return err
	}
	var age aging.Age
	if m.process == nil && i == c.Nodes-1 {
		age = c.Age
	}
	c.processes++
	p, err := c.spawn(binary, worker.Spec{
		Node: i, Process: c.processes, Config: config, SnapshotEntries: c.SnapshotEntries,
		Shards: c.Shards, Load: c.Load, Replaces: m.replaces, Epoch: c.epoch,
		Steady: c.Steady, Strain: c.Strain, Age: age,
	})
	if err != nil {
		return err
	}
	m.process, m.addr = p, c.await(p, p.opened)
	return nil
}

// await waits until the process has exited or has sent its address, which await returns.
func (c *Cluster) await(p *process, opened <-chan string) (addr string) {
	select {
	case addr = <-opened:
	case <-p.exited:
	case <-c.Interrupted:
	case <-time.After(c.Patience):
		p.abort()
	}
	return addr
}

// nodeConfig returns the fields of node.Config for the next start of node i.
func (c *Cluster) nodeConfig(i int) map[string]any {
	var seeds []string
	for k, m := range c.members {
		if k != i && m.addr != "" {
			seeds = append(seeds, m.addr)
		}
	}
	bind := c.Machines.Addr(i)
	if old := c.members[i].addr; strings.HasSuffix(bind, ":0") && old != "" && free(old) {
		bind = old
	}
	config := map[string]any{"Name": fmt.Sprint("node-", i), "Dir": c.Machines.Dir(i), "Bind": bind, "Join": seeds}
	if c.members[i].process == nil {
		config["Bootstrap"], config["Shards"] = c.Nodes, c.Shards
	}
	config["Secret"] = c.Secret
	config["MaxFormat"] = c.ReleaseFormat
	return config
}

// free reports whether a node can listen at a loopback address again. Another program may have
// taken the port while the node was down.
func free(addr string) bool {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return false
	}
	defer l.Close()
	p, err := net.ListenPacket("udp", addr)
	return err == nil && p.Close() == nil
}

func (c *Cluster) crashed(i int, cause string) {
	e := c.recorder.New(history.Event{Kind: history.Crashed, Note: cause})
	e.Node = i
	c.recorder.Finish(e, history.Failed)
}

// Kill sends SIGKILL to node i and waits until its process has exited.
func (c *Cluster) Kill(i int) {
	c.members[i].replaces = ""
	c.members[i].process.kill()
}

// Shutdown sends SIGTERM to node i.
func (c *Cluster) Shutdown(i int) {
	c.members[i].replaces = ""
	p := c.members[i].process
	p.stopping.Store(true)
	p.signal(syscall.SIGTERM)
}

// Pause sends SIGSTOP or SIGCONT to node i.
func (c *Cluster) Pause(i int, on bool) {
	if on {
		c.members[i].process.signal(syscall.SIGSTOP)
	} else {
		c.members[i].process.signal(syscall.SIGCONT)
	}
}

// Wipe empties the disk of node i. At its next start, the node removes its former identity.
func (c *Cluster) Wipe(i int) error {
	c.members[i].replaces = c.Log.NodeID(i)
	return c.Machines.Wipe(i)
}

// Move gives node i a new address.
func (c *Cluster) Move(i int) error {
	c.members[i].addr = ""
	return c.Machines.Move(i)
}

// Close kills all nodes. Afterwards the log is complete.
func (c *Cluster) Close() {
	for i := range c.members {
		c.Kill(i)
	}
}
