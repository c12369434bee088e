//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oarlock/oarlock/bench/internal/proc"
)

// haproxyConfig follows /readyz and never retries.
const haproxyConfig = `
global
  maxconn 1000
defaults
  mode http
  retries 0
  timeout connect 5s
  timeout client 10m
  timeout server 10m
listen service
  bind %s
  balance roundrobin
  option httpchk GET /readyz
  timeout check 5s
  default-server check inter 300ms fall 2 rise 1
  server a %s
  server b %s
  server c %s
`

// Behind HAProxy, a rollout from 0.12.0 fails no short request. The next rollout also ends every WebSocket
// with a close frame and every event stream cleanly. All processes exit with 0.
func TestRolloutBehindHAProxy(t *testing.T) {
	if os.Getenv("OARLOCK_NIGHTLY") == "" {
		t.Skip("set OARLOCK_NIGHTLY=1 to roll real processes out")
	}
	if _, err := exec.LookPath("haproxy"); err != nil {
		t.Skip("haproxy is not installed")
	}
	dir := t.TempDir()
	old, err := build(t.Context(), dir, "0.12.0")
	must(t, err)
	tree, err := build(t.Context(), dir, "")
	must(t, err)
	f, err := startFleet(t.Context(), old)
	defer f.kill()
	must(t, err)
	front := startHAProxy(t, f)

	defer runClients(t, front, "short", 8, sendShort)()
	roll(t, f, tree)
	defer runClients(t, front, "events", 50, readEvents)()
	defer runClients(t, front, "socket", 50, readWebSocket)()
	roll(t, f, tree)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startHAProxy(t *testing.T, f *fleet) (url string) {
	ports, err := proc.FreePorts(1)
	must(t, err)
	addr, config := proc.Loopback(ports[0]), filepath.Join(f.dir, "haproxy.cfg")
	must(t, os.WriteFile(config, fmt.Appendf(nil, haproxyConfig, addr, f.http[0], f.http[1], f.http[2]), 0o600))
	p, err := proc.Start(exec.Command("haproxy", "-f", config), proc.Options{Log: config + ".log"})
	must(t, err)
	t.Cleanup(p.Kill)
	must(t, awaitReady(t.Context(), addr, p))
	return "http://" + addr
}

func roll(t *testing.T, f *fleet, binary string) {
	for i, p := range f.running {
		began := time.Now()
		p.Stop(syscall.SIGTERM, time.Minute)
		t.Logf("process %d stopped in %v", i, time.Since(began))
		if code := f.exitCodes[i]; code != 0 {
			t.Errorf("process %d: got exit code %d, want 0%s", i, code, p.LogTail())
		}
		must(t, f.start(t.Context(), i, binary))
		must(t, awaitReady(t.Context(), f.http[i], f.running[i]))
	}
}

// runClients repeats a request in several goroutines, until stop is called.
func runClients(t *testing.T, front, kind string, clients int, request func(context.Context, string) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	var sent, completed atomic.Int64
	for range clients {
		wg.Go(func() { // Stops with ctx.
			for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
				k := sent.Add(1)
				url := fmt.Sprintf("%s/%s/%d/%s", front, []string{"shards", "pool"}[k%2], k%keys, kind)
				if err := request(ctx, url); err == nil {
					completed.Add(1)
				} else if ctx.Err() == nil {
					t.Errorf("%s: %v", url, err)
				}
			}
		})
	}
	return func() {
		cancel()
		wg.Wait()
		t.Logf("%s: %d requests were completed", kind, completed.Load())
		if completed.Load() < int64(clients) {
			t.Errorf("%s: want at least %d completed requests", kind, clients)
		}
	}
}

func sendShort(ctx context.Context, url string) error {
	_, err := fetch(ctx, http.MethodPost, url, []byte("body"))
	return err
}

func readEvents(ctx context.Context, url string) error {
	_, err := fetch(ctx, http.MethodGet, url, nil)
	return err
}

func readWebSocket(ctx context.Context, url string) error {
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	r.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Key": {"AAAAAAAAAAAAAAAAAAAAAA=="}}
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	defer context.AfterFunc(ctx, func() { _ = res.Body.Close() })()
	frames, err := io.ReadAll(res.Body)
	if rest := strings.ReplaceAll(string(frames), "\x81\x02hi", ""); rest != "\x88\x02\x03\xe9" {
		return errors.Join(fmt.Errorf("got %s and %q after the messages, want a close frame", res.Status, rest), err)
	}
	return nil
}
