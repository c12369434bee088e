package cli

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
)

const processTimeout = time.Minute

// An output collects what a process writes.
type output struct {
	mu   sync.Mutex // guards text
	text strings.Builder
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// A process is a child in a session of its own.
type process struct {
	t     *testing.T
	cmd   *exec.Cmd
	stdin io.WriteCloser
	out   output // both streams
	seen  int    // how much of out expect has consumed
	done  chan struct{}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func eventually(ok func() bool) bool {
	for deadline := time.Now().Add(processTimeout); !ok(); <-time.After(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// expect waits for further output that matches, and returns the pattern's last group.
func (p *process) expect(pattern string) string {
	p.t.Helper()
	re, start := regexp.MustCompile(pattern), p.seen
	var m []int
	if !eventually(func() bool { m = re.FindStringSubmatchIndex(p.out.String()[start:]); return m != nil }) {
		p.t.Fatalf("%v: got the output %q, want %q", p.cmd.Args, p.out.String(), pattern)
	}
	p.seen += m[1]
	return p.out.String()[start:][m[len(m)-2]:m[len(m)-1]]
}

// exits waits for the end of the process, and checks its code and its whole output.
func (p *process) exits(code int, pattern string) {
	p.t.Helper()
	select {
	case <-p.done:
	case <-time.After(processTimeout):
		p.t.Fatalf("%v still runs, with the output %q", p.cmd.Args, p.out.String())
	}
	if got := p.cmd.ProcessState; got.ExitCode() != code || !regexp.MustCompile(pattern).MatchString(p.out.String()) {
		p.t.Errorf("%v: got %v and %q, want %d and %q", p.cmd.Args, got, p.out.String(), code, pattern)
	}
}

func (p *process) signal(s syscall.Signal) { p.cmd.Process.Signal(s) }
func (p *process) send(text string)        { io.WriteString(p.stdin, text) }

func (p *process) start() *process {
	if err := p.cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	p.done = make(chan struct{})
	go func() { p.cmd.Wait(); close(p.done) }() // Stops with the process.
	p.t.Cleanup(func() { p.signal(syscall.SIGKILL); <-p.done })
	return p
}

// A site is a directory and an environment, and possibly a cluster of serve processes.
type site struct {
	dir     string
	env     []string
	servers []*process
	addrs   []string
	urls    []string
}

func newSite(t *testing.T) *site {
	s := &site{dir: t.TempDir(), env: []string{"PATH=" + os.Getenv("PATH"), "GORACE=atexit_sleep_ms=0", "GOCOVERDIR=" + t.TempDir()}}
	for _, name := range []string{"secret", "token"} {
		os.WriteFile(filepath.Join(s.dir, name), node.GenerateSecret(), 0o600)
	}
	return s
}

// shell starts a script.
func (s *site) shell(t *testing.T, script string) *process {
	p := &process{t: t, cmd: exec.Command("sh", "-c", script)}
	p.cmd.Dir, p.cmd.Env, p.cmd.Stdout, p.cmd.Stderr = s.dir, s.env, &p.out, &p.out
	p.cmd.SysProcAttr, p.cmd.WaitDelay = &syscall.SysProcAttr{Setsid: true}, 5*time.Second
	p.stdin = must(p.cmd.StdinPipe())
	return p.start()
}

func (s *site) oarlock(t *testing.T, args string) *process { return s.shell(t, "exec oarlock "+args) }

// serve starts a named and secured cluster of three nodes, and returns a client without a directory.
func (s *site) serve(t *testing.T) *node.Node {
	s.env = append(s.env, "OARLOCK_SECRET_FILE=secret", "OARLOCK_CLUSTER_NAME=test", "OARLOCK_SHARDS=2", "OARLOCK_TOKEN_FILE=token")
	for i := range 3 {
		p := s.oarlock(t, "serve --bind 127.0.0.1:0 --bootstrap 3 --dir data"+strconv.Itoa(i))
		s.servers = append(s.servers, p)
		s.addrs = append(s.addrs, p.expect(`serving: .* addr=(\S+) `))
		s.urls = append(s.urls, p.expect(`url=(\S+)\n`))
		s.env = append(s.env, "OARLOCK_JOIN="+strings.Join(s.addrs, ","))
	}
	ctx, cancel := context.WithTimeout(t.Context(), processTimeout)
	defer cancel()
	n := must(node.Open(ctx, node.Config{
		Name: "go", Bind: "127.0.0.1:0", NoReplicas: true, Join: s.addrs, ClusterName: "test",
		Secret: must(node.ReadSecret(filepath.Join(s.dir, "secret"))), Logger: hclog.NewNullLogger(),
	}))
	t.Cleanup(func() { n.Close() })
	if err := n.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	return n
}

// ownerOf returns the server that owns the shard of a name.
func (s *site) ownerOf(t *testing.T, n *node.Node, name string) *process {
	m, _, err := n.Owner(t.Context(), n.Shard(name).ID())
	if err != nil {
		t.Fatal(err)
	}
	return s.servers[slices.Index(s.addrs, m.Addr)]
}

// awaitWaiters waits until a lock is held and has that many waiters.
func awaitWaiters(t *testing.T, n *node.Node, name string, want int) (found node.LockInfo) {
	t.Helper()
	if !eventually(func() bool {
		for found = range n.Shard(name).Locks(t.Context(), name) {
			return found.Name == name && found.Waiting == want
		}
		return false
	}) {
		t.Fatalf("got %+v, want %d waiters", found, want)
	}
	return found
}
