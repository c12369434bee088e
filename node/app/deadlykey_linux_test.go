//go:build integration

package app_test

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/testproc"
)

const adminToken = "the-token-of-this-test"

// A key that ends every process that calls it costs each node at most two crashes. The other keys are served, the
// status names the key, and a repaired release serves it.
func TestMixed_DeadlyKey(t *testing.T) {
	if os.Getenv("OARLOCK_MIXED") == "" && os.Getenv("OARLOCK_NIGHTLY") == "" {
		t.Skip("set OARLOCK_MIXED=1 to crash real processes, as .ci/run all does")
	}
	repaired := filepath.Join(t.TempDir(), "repaired")
	program, err := os.ReadFile(os.Args[0])
	if err == nil {
		err = os.WriteFile(repaired, append(program, 0), 0o700)
	}
	if err != nil {
		t.Fatal(err)
	}
	for i, name := range []string{"loop/panic", "loop/overflow", "batch/panic", "batch/overflow", "task/panic", "task/overflow", "alarm/panic", "alarm/overflow"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// A separate address keeps other tests from taking the ports of a process that restarts.
			s := superviseThree(t, name, fmt.Sprintf("127.153.%d.%d", os.Getpid()%256, i+1))
			s.await("that all keys are served", func() bool { return s.served(time.Time{}) == keyCount })
			if err := os.WriteFile(s.armed, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			s.await("the end of the crashes", func() bool {
				crashes, last := s.crashed()
				if crashes > 6 {
					t.Fatalf("got %d crashes, want at most 6", crashes)
				}
				// A process may take long to print its report, and answers no probe meanwhile.
				isDown := func(url string) bool { return get("http://"+url+"/livez").status != http.StatusOK }
				return crashes > 0 && s.served(last.Add(15*time.Second)) == keyCount-1 && !slices.ContainsFunc(s.urls, isDown)
			})
			if got := s.status(0, adminToken); !strings.Contains(got, fmt.Sprintf("for key %q has crashed the process 2 times", deadlyKey)) {
				t.Errorf("got the status %s, want the key as the cause of two crashes", got)
			}
			if got := s.status(1, ""); strings.Contains(got, deadlyKey) || !strings.Contains(got, "(hidden) has crashed") {
				t.Errorf("without a token: got the status %s, want a hidden key", got)
			}
			if got := s.dashboard(0, adminToken); !strings.Contains(got, deadlyKey+"&#34; has crashed") {
				t.Errorf("got the dashboard %s, want the key as the cause of a crash", got)
			}
			if got := s.dashboard(1, ""); strings.Contains(got, deadlyKey) || !strings.Contains(got, "(hidden) has crashed") {
				t.Errorf("without a token: got the dashboard %s, want a hidden key", got)
			}
			crashes, _ := s.crashed()
			deployed := s.deploy(repaired)
			s.await("that the repaired release serves all keys", func() bool { return s.served(deployed) == keyCount })
			took := time.Since(deployed)
			if took > time.Minute {
				t.Errorf("the repaired release has served all keys after %v", took)
			}
			t.Logf("%d crashes; all keys were served %v after the repair", crashes, took)
		})
	}
}

// A supervisor restarts each of three processes when it ends, as systemd does.
type supervisor struct {
	t                *testing.T
	dir, armed, work string
	secret           string
	addrs, urls      []string
	log              logBuffer

	mu        sync.Mutex // guards the fields below
	program   string     // empty once the test has ended
	processes [3]*testproc.Process
	crashes   int
	lastCrash time.Time
	servedAt  map[string]time.Time
}

func superviseThree(t *testing.T, work, host string) *supervisor {
	s := &supervisor{t: t, dir: t.TempDir(), work: work, secret: string(node.GenerateSecret()), program: os.Args[0], servedAt: map[string]time.Time{}}
	s.armed = filepath.Join(s.dir, "armed")
	if err := os.WriteFile(filepath.Join(s.dir, "token"), []byte(adminToken), 0o600); err != nil {
		t.Fatal(err)
	}
	for i := range s.processes {
		s.addrs = append(s.addrs, fmt.Sprintf("%s:%d", host, 7400+i))
		s.urls = append(s.urls, fmt.Sprintf("%s:%d", host, 8400+i))
	}
	var restarts sync.WaitGroup
	for i := range s.processes {
		restarts.Go(func() { // Stops with the test.
			for p := s.start(i); p != nil; p = s.start(i) {
				<-p.Done
				<-time.After(100 * time.Millisecond)
			}
		})
	}
	t.Cleanup(func() {
		s.deploy("")
		restarts.Wait()
		if t.Failed() {
			lines := slices.DeleteFunc(strings.Split(s.log.String(), "\n"), func(l string) bool { return !strings.Contains(l, "level=") })
			t.Log(strings.Join(lines, "\n"))
		}
	})
	return s
}

func (s *supervisor) start(i int) *testproc.Process {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.program == "" {
		return nil
	}
	program, name := s.program, fmt.Sprint("node-", i)
	cmd := exec.Command(program, "--name", name, "--dir", filepath.Join(s.dir, name), "--bind", s.addrs[i], "--listen", s.urls[i],
		"--http=127.0.0.1:0", "--join", strings.Join(s.addrs, ","), "--bootstrap=3", "--shards=4")
	if i == 0 { // The other nodes show anyone the status without its keys.
		cmd.Args = append(cmd.Args, "--token-file", filepath.Join(s.dir, "token"))
	}
	armed := s.armed
	if program != os.Args[0] {
		armed = ""
	}
	cmd.Env = append(os.Environ(), deadlyVariable+"="+s.work+"/"+armed, "OARLOCK_SECRET="+s.secret)
	cmd.Stderr = &s.log
	p, err := testproc.Start(cmd, func(r io.Reader) { s.follow(program, r) })
	if err != nil {
		s.t.Error(err)
	}
	s.processes[i] = p
	return p
}

// follow reads the keys that a process serves, until the process ends.
func (s *supervisor) follow(program string, r io.Reader) {
	for lines := bufio.NewScanner(r); lines.Scan(); {
		s.mu.Lock()
		s.servedAt[lines.Text()] = time.Now()
		s.mu.Unlock()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if program == s.program { // Otherwise deploy has ended the process.
		s.crashes++
		s.lastCrash = time.Now()
	}
}

// deploy replaces all processes at once.
func (s *supervisor) deploy(program string) time.Time {
	s.mu.Lock()
	s.program = program
	processes := s.processes
	s.mu.Unlock()
	for _, p := range processes {
		if p != nil {
			p.Kill()
		}
	}
	return time.Now()
}

func (s *supervisor) crashed() (count int, last time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.crashes, s.lastCrash
}

func (s *supervisor) served(since time.Time) (keys int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, at := range s.servedAt {
		if at.After(since) {
			keys++
		}
	}
	return keys
}

func (s *supervisor) await(what string, ok func() bool) {
	s.t.Helper()
	(&logBuffer{}).await(s.t, what, ok)
}

func (s *supervisor) status(i int, token string) string {
	cmd := exec.Command(os.Args[0], "oarlock", "status")
	cmd.Env = append(os.Environ(), deadlyVariable+"=//", "OARLOCK_URL=http://"+s.urls[i], "OARLOCK_TOKEN="+token)
	out, _ := cmd.CombinedOutput() // The exit code says whether the cluster is healthy.
	return string(out)
}

func (s *supervisor) dashboard(i int, token string) string {
	r, _ := http.NewRequest(http.MethodGet, "http://"+s.urls[i]+"/ui/", nil)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	page, _ := io.ReadAll(res.Body) // A page that is cut short fails the caller's check.
	return string(page)
}
