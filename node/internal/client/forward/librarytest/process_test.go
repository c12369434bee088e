//go:build integration && unix

package librarytest

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
)

// patience is the limit for anything that should happen soon.
const patience = 30 * time.Second

// A process is one instance of the service.
type process struct {
	binary, addr, secret string
	args                 []string
	cmd                  *exec.Cmd
	ended                chan struct{} // closed once cmd has exited
}

// startCluster starts three processes. Two of them are relays at any time.
func startCluster(t *testing.T) (all []*process) {
	t.Helper()
	const size = 3
	addrs, secret := freeAddrs(t, 2*size), string(node.GenerateSecret())
	for i := range size {
		p := &process{binary: os.Args[0], addr: addrs[size+i], secret: secret}
		p.args = []string{
			"--name", fmt.Sprint("node-", i), "--dir", t.TempDir(), "--bind", addrs[i], "--join", strings.Join(addrs[:size], ","),
			"--bootstrap=3", "--shards=1", "--shutdown-delay=0s", "--log-level=warn", "--http", p.addr, "--listen=127.0.0.1:0",
		}
		p.start(t)
		all = append(all, p)
	}
	for _, p := range all {
		p.await(t, "/chi/count", "200 0")
	}
	return all
}

func freeAddrs(t *testing.T, count int) []string {
	t.Helper()
	if count == 0 {
		return nil
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer l.Close()
	return append(freeAddrs(t, count-1), l.Addr().String())
}

func (p *process) start(t *testing.T) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), p.binary, p.args...)
	cmd.Env = append(os.Environ(), serviceVariable+"=1", "OARLOCK_SECRET="+p.secret)
	cmd.Stderr = t.Output()
	check(t, cmd.Start())
	ended := make(chan struct{})
	go func() { // Stops with the process, which the end of the test kills.
		defer close(ended)
		_ = cmd.Wait() // ProcessState has the result.
	}()
	t.Cleanup(func() { <-ended })
	p.cmd, p.ended = cmd, ended
}

func (p *process) restart(t *testing.T) {
	t.Helper()
	check(t, p.cmd.Process.Signal(syscall.SIGTERM))
	<-p.ended
	if !p.cmd.ProcessState.Success() {
		t.Fatalf("after SIGTERM: got %v, want exit code 0", p.cmd.ProcessState)
	}
	p.start(t)
	p.await(t, "/readyz", "200 ")
}

// get returns the status and the body.
func (p *process) get(path string) string {
	res, err := (&http.Client{Timeout: patience}).Get("http://" + p.addr + path)
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d %s", res.StatusCode, body)
}

func (p *process) await(t *testing.T, path, want string) {
	t.Helper()
	timeout := time.After(patience)
	for got := p.get(path); got != want; got = p.get(path) {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-p.ended:
			t.Fatalf("%s: the service has ended with %v", path, p.cmd.ProcessState)
		case <-timeout:
			t.Fatalf("%s: got %q, want %q", path, got, want)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
