//go:build integration && unix

package examples

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/oarlock/oarlock/examples/internal/procs"
	"github.com/oarlock/oarlock/examples/internal/procs/procstest"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
)

// A deployment runs the processes of an example on package app. Only anyURL is safe for concurrent use.
type deployment struct {
	t           *testing.T
	binary, dir string
	args        []string
	pods        map[string]*pod // the running processes, by name

	mu   sync.Mutex // guards urls
	urls []string   // of the processes to which a load balancer would send requests
}

type pod struct {
	*procs.Process
	log, addr, url string
	admin          string // the URL of the admin API
	exit           error  // set before Gone is closed
}

// deploy starts a cluster of the processes a, b and c.
func deploy(t *testing.T, example string, args ...string) *deployment {
	if os.Getenv("OARLOCK_MIXED") == "" {
		t.Skip("set OARLOCK_MIXED=1 to run a rollout of real processes, as .ci/run all does")
	}
	t.Parallel()
	d := &deployment{t: t, binary: procstest.Build(t, example), dir: t.TempDir(), args: args, pods: map[string]*pod{}}
	if err := os.WriteFile(d.tokenFile(), node.GenerateSecret(), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a", "b", "c"} {
		d.start(name, "--bootstrap=3")
	}
	for _, p := range d.pods {
		d.awaitReady(p)
	}
	return d
}

func (d *deployment) tokenFile() string { return filepath.Join(d.dir, "token") }

func (d *deployment) start(name string, args ...string) *pod {
	args = append(args, "--name", name, "--dir", filepath.Join(d.dir, name), "--bind=127.0.0.1:0", "--http=127.0.0.1:0", "--shutdown-delay=0s")
	args = append(args, "--token-file", d.tokenFile())
	for _, peer := range d.pods {
		args = append(args, "--join", peer.addr)
	}
	p := &pod{log: filepath.Join(d.t.TempDir(), "log")}
	var err error
	p.Process, err = procs.Start(name, p.log, d.binary, append(args, d.args...), func(struct{}) {}, func(err error) { p.exit = err })
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() {
		p.End(0)
		if d.t.Failed() || testing.Verbose() {
			log, _ := os.ReadFile(p.log)
			d.t.Logf("log of %s:\n%s", name, log)
		}
	})
	p.addr = d.awaitLog(p, `msg=serving .*\baddr=(\S+)`)
	p.admin = d.awaitLog(p, `msg=serving .*\burl=(\S+)`)
	d.pods[name] = p
	return p
}

// awaitLog waits for a line of the log, and returns the pattern's group.
func (d *deployment) awaitLog(p *pod, pattern string) string {
	var match [][]byte
	d.await(pattern, func() bool {
		log, _ := os.ReadFile(p.log)
		match = regexp.MustCompile(pattern).FindSubmatch(log)
		return match != nil
	})
	return string(match[1])
}

func (d *deployment) awaitReady(p *pod) {
	p.url = d.awaitLog(p, `msg="serving requests" .*\bhttp=(\S+)`)
	d.await("readiness", func() bool {
		response, err := http.Get(p.url + "/readyz")
		if err != nil {
			return false
		}
		response.Body.Close()
		return response.StatusCode == http.StatusOK
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	d.urls = append(d.urls, p.url)
}

func (d *deployment) await(what string, done func() bool) {
	d.t.Helper()
	for tick, deadline := time.Tick(300*time.Millisecond), time.Now().Add(procstest.Patience); !done(); <-tick {
		if d.t.Failed() || time.Now().After(deadline) {
			d.t.Fatalf("gave up waiting for %s", what)
		}
	}
}

// stop sends a signal, and waits until the process has exited.
func (d *deployment) stop(name string, signal syscall.Signal) {
	p := d.pods[name]
	delete(d.pods, name)
	d.mu.Lock()
	d.urls = slices.DeleteFunc(d.urls, func(url string) bool { return url == p.url })
	d.mu.Unlock()
	if err := p.Signal(signal); err != nil {
		d.t.Fatal(err)
	}
	<-p.Gone()
	if signal == syscall.SIGTERM && p.exit != nil {
		d.t.Errorf("stop %s: %v", name, p.exit)
	}
}

// rollOut restarts each of the first three processes.
func (d *deployment) rollOut() {
	for _, name := range []string{"a", "b", "c"} {
		d.stop(name, syscall.SIGTERM)
		d.awaitReady(d.start(name))
	}
}

func (d *deployment) anyURL() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.urls[rand.IntN(len(d.urls))]
}

// oarlock runs a command against process a.
func (d *deployment) oarlock(args ...string) ([]byte, error) {
	cmd := exec.Command(d.binary, append([]string{"oarlock"}, args...)...)
	cmd.Env = append(procs.Environ(), "OARLOCK_URL="+d.pods["a"].admin, "OARLOCK_TOKEN_FILE="+d.tokenFile())
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("oarlock %q: %w: %s", args, err, out)
	}
	return out, err
}

// awaitTasks waits until done accepts the keys that run in each process, and returns those keys.
func (d *deployment) awaitTasks(set, what string, done func(keys map[string][]string) bool) (keys map[string][]string) {
	d.t.Helper()
	d.await(what, func() bool {
		var tasks []admin.Task
		out, err := d.oarlock("tasks", "list", set, "--json")
		if err == nil {
			err = json.Unmarshal(out, &tasks)
		}
		if err != nil {
			d.t.Log(err)
			return false
		}
		keys = map[string][]string{}
		for _, task := range tasks {
			if task.State == "running" {
				keys[task.Holder] = append(keys[task.Holder], string(task.Key))
			}
		}
		return done(keys)
	})
	return keys
}
