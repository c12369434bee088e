//go:build integration && unix

package app_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/testproc"
)

// Three processes grow, restart in turn and shrink again, behind a proxy that follows /readyz and never
// retries. No request fails or runs twice. The nightly run grows to twelve processes. It has the machine
// to itself, so it also requires that no process warns, not even of a slow disk.
func TestMixed_Rollout(t *testing.T) {
	size, nightly := 4, os.Getenv("OARLOCK_NIGHTLY") == "1"
	if nightly {
		size = 12
	} else if os.Getenv("OARLOCK_MIXED") == "" {
		t.Skip("set OARLOCK_MIXED=1 to run a rollout of real processes, as .ci/run all does")
	}
	for name, partitions := range map[string]int{"Shards": 0, "Pool": 64} {
		t.Run(name, func(t *testing.T) {
			if !nightly {
				t.Parallel()
			}
			d := &deployment{t: t, dir: t.TempDir(), secret: string(node.GenerateSecret()), partitions: partitions}
			d.grow(3, "--bootstrap=3")
			stopLoad := d.load()
			d.grow(size)
			for i := range size {
				d.stop(d.pods[i])
				d.awaitReady(d.start(i))
			}
			d.stop(d.pods[3:]...)
			stopLoad()
			d.stop(d.pods[:3]...)
			for _, log := range d.logs {
				for line := range strings.Lines(log.String()) {
					if nightly && !strings.Contains(line, "level=INFO") {
						t.Errorf("a process logged: %s", line)
					}
				}
			}
		})
	}
}

type deployment struct {
	t           *testing.T
	dir, secret string
	partitions  int
	logs        []*logBuffer

	mu   sync.Mutex // guards changes of pods
	pods []*pod
}

type pod struct {
	*testproc.Process
	log       *logBuffer
	addr, url string
	ready     atomic.Bool
}

func (d *deployment) grow(size int, args ...string) {
	for i := len(d.pods); i < size; i++ {
		d.start(i, args...)
	}
	d.awaitReady(d.pods...)
}

// start starts process i. It gets new ports each time, as a pod gets a new address.
func (d *deployment) start(i int, args ...string) *pod {
	t, name, log := d.t, fmt.Sprint("pod-", i), &logBuffer{}
	args = append(args, "--name", name, "--dir", filepath.Join(d.dir, name), "--bind=127.0.0.1:0", "--http=127.0.0.1:0",
		"--shutdown-delay=2s", fmt.Sprint("--partitions=", d.partitions))
	for k, peer := range d.pods {
		if k != i {
			args = append(args, "--join", peer.addr)
		}
	}
	cmd := exec.Command(os.Args[0], args...)
	cmd.Env = append(os.Environ(), childVariable+"=1", "OARLOCK_SECRET="+d.secret)
	cmd.Stderr = log
	process, err := testproc.Start(cmd, func(r io.Reader) {
		io.Copy(io.Discard, r)
		log.end(errors.New("the process has exited"))
	})
	if err != nil {
		t.Fatal(err)
	}
	p := &pod{Process: process, log: log}
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("log of %s:\n%s", name, log)
		}
	})
	p.addr = log.value(t, "serving", "addr")
	d.logs = append(d.logs, log)
	d.mu.Lock()
	defer d.mu.Unlock()
	if i == len(d.pods) {
		d.pods = append(d.pods, nil)
	}
	d.pods[i] = p
	return p
}

func (d *deployment) awaitReady(pods ...*pod) {
	for _, p := range pods {
		if p.url == "" {
			p.url = p.log.value(d.t, "serving requests", "http")
			go p.probe() // Stops with the process.
		}
		p.log.await(d.t, "readiness", p.ready.Load)
	}
}

func (p *pod) probe() {
	for tick := time.Tick(200 * time.Millisecond); ; {
		select {
		case <-tick:
			p.ready.Store(get(p.url+"/readyz").status == http.StatusOK)
		case <-p.Done:
			return
		}
	}
}

// stop stops processes at the same time.
func (d *deployment) stop(pods ...*pod) {
	for _, p := range pods {
		p.Signal(syscall.SIGTERM)
	}
	for _, p := range pods {
		<-p.Done
		if err := p.Stop(); err != nil {
			d.t.Errorf("the process at %s: %v", p.addr, err)
		}
	}
}

// route sends a request to a ready process. Without one, the proxy fails the request.
func (d *deployment) route(r *httputil.ProxyRequest) {
	d.mu.Lock()
	defer d.mu.Unlock()
	ready := slices.DeleteFunc(slices.Clone(d.pods), func(p *pod) bool { return !p.ready.Load() })
	if len(ready) > 0 {
		r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(ready[rand.IntN(len(ready))].url, "://")
	}
}

// load changes tenants and sends them requests, until stop is called.
func (d *deployment) load() (stop func()) {
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: d.route})
	ctx, cancel := context.WithCancel(d.t.Context())
	var clients sync.WaitGroup
	var answered atomic.Int64
	for i := range 16 {
		clients.Go(func() { answered.Add(d.useTenant(ctx, fmt.Sprint(proxy.URL, "/tenants/", i))) }) // Stops with ctx.
	}
	stop = sync.OnceFunc(func() {
		cancel()
		clients.Wait()
		proxy.Close()
		d.t.Logf("%d forwarded requests were answered", answered.Load())
	})
	d.t.Cleanup(stop)
	return stop
}

func (d *deployment) useTenant(ctx context.Context, url string) (count int64) {
	for tick := time.Tick(200 * time.Millisecond); ctx.Err() == nil; <-tick {
		value := fmt.Sprint("plan-", count/4)
		if count%4 == 0 {
			if got := send(http.MethodPut, url, value); got.status != http.StatusOK {
				d.t.Errorf("PUT %s at %v: got %+v", url, time.Now(), got)
				break
			}
		}
		count++
		got, want := send(http.MethodPost, url+"/", "body"), fmt.Sprintln(value, count, nil)
		if got.body != want {
			d.t.Errorf("POST %s at %v: got %+v, want %q", url, time.Now(), got, want)
			break
		}
	}
	return count
}
