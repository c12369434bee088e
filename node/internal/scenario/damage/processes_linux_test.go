//go:build integration && nightly

package damage_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// These values are those of oarlock.service.
const (
	fatalExitCode = 78
	restartDelay  = 5 * time.Second
)

// A unit runs "oarlock serve" as systemd does with oarlock.service.
type unit struct {
	t      *testing.T
	binary string
	name   string
	dir    string
	bind   string
	flags  []string
	log    harness.Log

	process  atomic.Pointer[os.Process]
	failures atomic.Int32
	stopping atomic.Bool
	ended    chan struct{} // closed when the unit has been stopped, or has given up
}

// newUnit starts a node on a free port, which later starts use again.
func newUnit(t *testing.T, binary, name string, seeds []string) *unit {
	u := &unit{t: t, binary: binary, name: name, dir: filepath.Join(t.TempDir(), "data"), bind: "127.0.0.1:0"}
	u.flags = []string{"--listen", "127.0.0.1:0", "--bootstrap", "3", "--shards", "3"}
	for _, seed := range seeds {
		u.flags = append(u.flags, "--join", seed)
	}
	u.start()
	t.Cleanup(func() {
		u.stop(syscall.SIGKILL)
		if t.Failed() {
			log := u.log.String()
			t.Logf("log of %s:\n%s", name, log[max(0, len(log)-8192):])
		}
	})
	serving := regexp.MustCompile(`serving: .* addr=(\S+) `)
	awaitReal(t, name+" serves", func() bool { return serving.MatchString(u.log.String()) })
	u.bind = serving.FindStringSubmatch(u.log.String())[1]
	return u
}

// start runs the node, and runs it again after each failure that is not fatal.
func (u *unit) start() {
	args := append([]string{"serve", "--name", u.name, "--dir", u.dir, "--bind", u.bind}, u.flags...)
	ended := make(chan struct{})
	u.ended = ended
	u.stopping.Store(false)
	go func() { // Stops when the unit is stopped or gives up. stop waits for it.
		defer close(ended)
		for !u.stopping.Load() {
			if u.run(args) == fatalExitCode || u.stopping.Load() {
				return
			}
			u.failures.Add(1)
			time.Sleep(restartDelay)
		}
	}()
}

// run runs one process, and returns its exit code.
func (u *unit) run(args []string) int {
	cmd := exec.Command(u.binary, args...)
	cmd.Env = []string{fmt.Sprint("OARLOCK_FATAL_EXIT_CODE=", fatalExitCode)}
	cmd.Stderr = &u.log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		u.t.Errorf("start %s: %v", u.name, err)
		return fatalExitCode
	}
	u.process.Store(cmd.Process)
	if u.stopping.Load() { // stop may have signaled the previous process.
		cmd.Process.Kill()
	}
	cmd.Wait()
	return cmd.ProcessState.ExitCode()
}

func (u *unit) stop(signal syscall.Signal) {
	u.stopping.Store(true)
	if p := u.process.Load(); p != nil {
		p.Signal(signal) // The process may have exited.
	}
	<-u.ended
}

func (u *unit) hasEnded() bool {
	select {
	case <-u.ended:
		return true
	default:
		return false
	}
}

func (u *unit) must(err error) {
	u.t.Helper()
	if err != nil {
		u.t.Fatal(err)
	}
}

func (u *unit) files(pattern string) []string {
	names, err := filepath.Glob(filepath.Join(u.dir, pattern))
	u.must(err)
	return names
}

// harm damages the middle of every file that matches the pattern.
func (u *unit) harm(pattern string, how harm) {
	u.t.Helper()
	names := u.files(pattern)
	if len(names) == 0 {
		u.t.Fatalf("%s has no file %s", u.name, pattern)
	}
	for _, name := range names {
		u.must(how.apply(name, 0.5))
	}
}

// snapshot copies the directory of the running node at one instant, like a snapshot of a volume.
func (u *unit) snapshot() string {
	p := u.process.Load()
	u.must(p.Signal(syscall.SIGSTOP))
	defer p.Signal(syscall.SIGCONT)
	_, err := syscall.Wait4(p.Pid, nil, syscall.WUNTRACED, nil)
	u.must(err)
	copied := filepath.Join(u.t.TempDir(), "copy")
	u.must(os.CopyFS(copied, os.DirFS(u.dir)))
	return copied
}

func awaitReal(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); !ok(); time.Sleep(250 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("gave up waiting until %s", what)
		}
	}
}

// A writer adds records through a client, and fails the test if a write fails.
type writer struct {
	t       *testing.T
	client  *node.Node
	written atomic.Int64
	stop    func()
}

func startWriter(t *testing.T, client *node.Node) *writer {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	w := &writer{t: t, client: client, stop: func() { cancel(); <-ended }}
	t.Cleanup(w.stop)
	go func() { // Stops with ctx, or after a failure. stop waits for it.
		defer close(ended)
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			key := fmt.Sprint("k", w.written.Load())
			if _, err := client.Shard(key).Put(context.WithoutCancel(ctx), key, []byte(key), nil); err != nil {
				t.Errorf("put %s: %v", key, err)
				return
			}
			w.written.Add(1)
		}
	}()
	return w
}

// awaitWrites waits for so many writes that every shard is likely to get some.
func (w *writer) awaitWrites() {
	w.t.Helper()
	want := w.written.Load() + 50
	awaitReal(w.t, "the writes go on", func() bool { return w.written.Load() >= want })
}

func (w *writer) wantWrites() {
	w.t.Helper()
	for k := range w.written.Load() {
		key := fmt.Sprint("k", k)
		if r, err := w.client.Shard(key).Get(w.t.Context(), key); err != nil || string(r.Value) != key {
			w.t.Fatalf("get %s: got %q and %v, want the acknowledged write", key, r.Value, err)
		}
	}
}

func (w *writer) isWhole() bool {
	h := health(w.t, w.client)
	return h.Verdict == node.VerdictHealthy && h.FailureTolerance == 1
}

// With real processes and a supervisor, the cluster is whole within a minute of the damaged node's restart, and no
// write fails. The supervisor gives up when the same node is damaged again.
func TestRebuild_Processes(t *testing.T) {
	binary := rig.BuildCommand(t, rig.Tree(t), "node/cmd/oarlock")
	// Each function returns when the node has been restarted with its damage.
	for name, damage := range map[string]func(*unit, *writer){
		"Log": func(u *unit, _ *writer) {
			u.stop(syscall.SIGKILL)
			u.harm("state/*.log", flipped)
			u.start()
		},
		"Table": func(u *unit, w *writer) {
			u.stop(syscall.SIGTERM)
			u.start() // The start moves the log into tables.
			awaitReal(u.t, "the node is back", w.isWhole)
			u.harm("state/*.sst", flipped)
			asksForRestart := func(problem string) bool { return strings.Contains(problem, "then restart node") }
			awaitReal(u.t, "the node finds the damage", func() bool {
				return u.failures.Load() > 0 || slices.ContainsFunc(health(u.t, w.client).Problems, asksForRestart)
			})
			if u.failures.Load() == 0 { // The node fails by itself only if applying needs a damaged block.
				u.stop(syscall.SIGTERM)
				u.start()
			}
		},
		"RaftFiles": func(u *unit, _ *writer) {
			u.stop(syscall.SIGKILL)
			u.must(os.RemoveAll(filepath.Join(u.dir, "raft")))
			u.start()
		},
		"OlderCopy": func(u *unit, w *writer) {
			older := u.snapshot()
			w.awaitWrites()
			u.stop(syscall.SIGKILL)
			u.must(errors.Join(os.RemoveAll(u.dir), os.Rename(older, u.dir)))
			u.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var victim *unit
			var seeds []string
			for i := range 3 {
				victim = newUnit(t, binary, fmt.Sprint("node-", i), seeds)
				seeds = append(seeds, victim.bind)
			}
			client := harness.MustOpen(t, node.Config{Name: "client", NoReplicas: true, Bind: "127.0.0.1:0", Join: seeds, Logger: hclog.NewNullLogger()})
			victim.must(client.Ready(t.Context()))
			w := startWriter(t, client)
			w.awaitWrites()
			awaitReal(t, "the cluster has formed", w.isWhole)

			damage(victim, w)
			restarted := time.Now()
			awaitReal(t, "the node sets its files aside", func() bool { return len(victim.files("aside-*/state")) > 0 })
			awaitReal(t, "the cluster is whole", w.isWhole)
			took := time.Since(restarted).Round(time.Second)
			t.Logf("whole after %v, with %d failed starts and %d writes", took, victim.failures.Load(), w.written.Load())
			if took > time.Minute {
				t.Errorf("the cluster was whole %v after the restart, want a minute at most", took)
			}
			w.awaitWrites()
			w.stop()
			w.wantWrites()
			if r := verify(t, client); r.NodesScrubbed != 3 || len(r.Problems) > 0 {
				t.Errorf("got %+v, want three good nodes", r)
			}

			victim.stop(syscall.SIGKILL)
			victim.harm("state/MANIFEST-*", deleted)
			victim.start()
			awaitReal(t, "the supervisor gives up", victim.hasEnded)
			victim.log.Want(t, "it has done so before")
		})
	}
}
