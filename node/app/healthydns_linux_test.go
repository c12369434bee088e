//go:build integration

package app_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/app"
)

const namespaceVariable = "APP_TEST_NAMESPACE"

// inOwnNetwork reports whether this process has a private network with two addresses besides loopback.
// Otherwise it runs the test in such a process.
func inOwnNetwork(t *testing.T) bool {
	if os.Getenv(namespaceVariable) == "" {
		t.Parallel()
		var out bytes.Buffer
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), namespaceVariable+"=1")
		cmd.Stdout = &out
		cmd.Stderr = &out
		cmd.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET,
			UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
			GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
		}
		if err := cmd.Start(); err != nil {
			t.Skipf("the test needs permission to create user namespaces: %v", err)
		}
		if err := cmd.Wait(); err != nil {
			t.Errorf("%v:\n%s", err, &out)
		}
		return false
	}
	configureInterface(t, "lo", unix.SIOCSIFFLAGS, func(r *unix.Ifreq) { r.SetUint16(unix.IFF_UP) })
	for i := range byte(2) {
		configureInterface(t, fmt.Sprint("lo:", i), unix.SIOCSIFADDR, func(r *unix.Ifreq) { r.SetInet4Addr([]byte{192, 168, i, 1}) })
	}
	t.Setenv("OARLOCK_SECRET", string(node.GenerateSecret()))
	return true
}

func configureInterface(t *testing.T, name string, request uint, fill func(*unix.Ifreq)) {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(socket)
	r, err := unix.NewIfreq(name)
	if err != nil {
		t.Fatal(err)
	}
	fill(r)
	if err := unix.IoctlIfreq(socket, request, r); err != nil {
		t.Fatalf("configure %s: %v", name, err)
	}
}

// serveDNS answers all lookups of this process. A name whose first label is in listed has the address
// 192.168.1.1, and other names do not exist.
func serveDNS(t *testing.T, listed *sync.Map) {
	const headerSize, typeA, nameError = 12, 1, 3
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("udp", conn.LocalAddr().String())
	}}
	var serving sync.WaitGroup
	t.Cleanup(func() {
		conn.Close()
		serving.Wait()
	})
	serving.Go(func() { // Stops when conn is closed.
		for query := make([]byte, 1500); ; {
			_, client, err := conn.ReadFrom(query)
			if err != nil {
				return
			}
			question := query[headerSize:]
			question = question[:bytes.IndexByte(question, 0)+5] // The type and the class follow the name.
			answer := append([]byte{query[0], query[1], 0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, question...)
			if _, ok := listed.Load(string(question[1 : 1+question[0]])); !ok {
				answer[3] |= nameError
			} else if question[len(question)-3] == typeA {
				answer[7] = 1 // the number of records
				answer = append(answer, 0xc0, headerSize, 0, typeA, 0, 1, 0, 0, 0, 0, 0, 4, 192, 168, 1, 1)
			}
			conn.WriteTo(answer, client)
		}
	})
}

// passes reports whether "oarlock probe" succeeds.
func passes(ctx context.Context, probe, addr string) bool {
	var out bytes.Buffer
	return app.Run(ctx, []string{"oarlock", "probe", probe, "--url", addr}, &app.Options{Stdout: &out, Stderr: &out}, nil) == nil
}

// Docker Swarm lists a process in DNS only once its health check has passed, and gives it several addresses.
// The cluster still forms.
func TestRun_DNSWaitsForHealth(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	var listed sync.Map
	serveDNS(t, &listed)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	var logs [3]logBuffer
	for i := range logs {
		args := fmt.Sprintf("--name task-%[1]d --bind :740%[1]d --http 127.0.0.1:0 --shards 1 --bootstrap 3 --shutdown-delay 0s "+
			"--join task-0.test:7400,task-1.test:7401,task-2.test:7402", i)
		running.Go(func() { // Stops with ctx.
			logs[i].run(ctx, append(strings.Fields(args), "--dir", t.TempDir()), func(ctx context.Context, a *app.App) error {
				return a.Node.Ready(ctx)
			})
		})
	}
	for i := range logs {
		logs[i].await(t, "the wait for a seed", func() bool { return strings.Contains(logs[i].String(), "waiting for a seed") })
	}
	for i := range logs {
		logs[i].await(t, "the health check", func() bool { return passes(ctx, "live", fmt.Sprint("127.0.0.1:840", i)) })
		listed.Store(fmt.Sprint("task-", i), true)
	}
	for i := range logs {
		for _, probe := range []string{"ready", "started"} {
			logs[i].await(t, "the probe "+probe, func() bool { return passes(ctx, probe, fmt.Sprint("127.0.0.1:840", i)) })
		}
	}
}

// While a node waits for a seed, /livez passes, other routes give the reason, and a stop is no error.
func TestRun_WhileWaitingForSeed(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	serveDNS(t, &sync.Map{})
	const url = "http://127.0.0.1:8400"
	for _, tt := range []struct{ args, wantReason string }{
		{"--http 127.0.0.1:0 --join absent.test:7400", "absent.test"},
		{"--http 127.0.0.1:0 --join 10.16.0.3:7400", "no route"},
		{"oarlock serve --join absent.test:7400", "absent.test"},
	} {
		var log logBuffer
		ctx, stop := context.WithCancel(t.Context())
		result := make(chan error, 1)
		args := append(strings.Fields(tt.args), "--bind", ":7400", "--bootstrap", "3", "--dir", t.TempDir())
		go func() { result <- log.run(ctx, args, func(context.Context, *app.App) error { return nil }) }() // Stops with ctx.
		log.await(t, "the wait for a seed", func() bool { return strings.Contains(log.String(), "waiting for a seed") })
		log.await(t, "/livez", func() bool { return passes(ctx, "live", url) })
		for _, path := range []string{"/readyz", "/startupz", "/metrics", "/", "/v1/status"} {
			if got := get(url + path); got.status != http.StatusServiceUnavailable || !strings.Contains(got.body, tt.wantReason) {
				t.Errorf("%s: %s: got %+v, want 503 with %q", tt.args, path, got, tt.wantReason)
			}
		}
		_, err := (&admin.Client{URL: url}).Put(ctx, admin.Where{}, "k", nil, nil)
		if !errors.Is(err, node.ErrNoQuorum) || errors.Is(err, node.ErrUnknown) {
			t.Errorf("%s: got %v from a write, want a definite ErrNoQuorum", tt.args, err)
		}
		stop()
		if err := <-result; err != nil {
			t.Errorf("%s: got %v after the stop, want nil", tt.args, err)
		}
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err := app.Open(ctx, node.Config{Dir: t.TempDir(), Bind: ":7400", Join: []string{"10.16.0.3:7400"}, Secret: node.GenerateSecret()}, nil, nil)
	if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, node.ErrNoAddress) || !strings.Contains(err.Error(), "seed") {
		t.Errorf("Open: got %v, want the context's error and ErrNoAddress, with the wait for a seed", err)
	}
}
