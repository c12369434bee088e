//go:build integration

package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/oarlock/oarlock/node"
)

// The commands lock and once run as processes against one cluster of serve processes.
func TestHold(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	n := s.serve(t)
	t.Run("Scripts", s.testScripts)
	t.Run("Nested", s.testNested)
	t.Run("Recipes", s.testRecipes)
	t.Run("Descendants", s.testDescendants)
	t.Run("HTTP", s.testHTTP)
	t.Run("Signals", func(t *testing.T) { s.testSignals(t, n) })
	t.Run("WithGoCode", func(t *testing.T) { s.testWithGoCode(t, n) })
	t.Run("Terminal", s.testTerminal)
	t.Run("NoOverlap", func(t *testing.T) { s.testNoOverlap(t, n) })
	t.Run("Outage", func(t *testing.T) { s.testOutage(t, n) }) // It stops the cluster.
}

// concurrentCases runs subtests that mostly wait, three at a time. With the race detector, starting a
// dozen commands at once saturates two cores for so long that leases of a few seconds expire.
func concurrentCases(t *testing.T) (run func(name string, f func(*testing.T)), wait func()) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, 3)
	run = func(name string, f func(*testing.T)) {
		slots <- struct{}{}
		wg.Go(func() { // Stops with the case.
			defer func() { <-slots }()
			t.Run(name, f)
		})
	}
	return run, wg.Wait
}

// See https://github.com/hashicorp/consul/issues/947 and https://github.com/hashicorp/consul/issues/2999.
func (s *site) testScripts(t *testing.T) {
	for _, c := range []struct {
		script string
		code   int
		output string
	}{
		{`oarlock lock a -- sh -c 'echo $OARLOCK_FENCING_TOKEN; exit 7'`, 7, `^[1-9]\d*\n$`},
		{`oarlock lock a -- sh -c 'kill -9 0'`, 137, `^$`},
		{`oarlock lock a -- printf '%s|' 'x  y' '' '$HOME' --wait --`, 0, `^x  y\|\|\$HOME\|--wait\|--\|$`},
		{`echo in | oarlock lock a -- sh -c 'cat; echo err >&2; echo 3 >&3; echo 5 >&5' 2>f 3>&1 5>&1; cat f`, 0, `^in\n3\n5\nerr\n$`},
		{`echo 'echo bare $1' >bare; chmod +x bare; oarlock lock a -- ./bare x`, 0, `^bare x\n$`},
		{`echo '#!/missing' >bad; chmod +x bad; oarlock lock a -- ./bad`, 127, `cannot execute`},
		{`trap '' HUP; oarlock lock a -- sh -c 'kill -HUP $$; echo alive'`, 0, `^alive\n$`},
		{`billing cluster lock a -- sh -c 'exit 3'`, 3, `^hook\n$`},
		{`oarlock lock a -- oarlock lock --no-wait a -- true`, 122, `held.*\[\d+\]`},
		{`oarlock lock a -- oarlock lock --wait 0 --shared --held-exit-code 0 a -- echo ran`, 0, `^$`},
		{`oarlock lock --shared a -- oarlock lock --shared --no-wait a -- oarlock lock --wait 50ms a -- true`, 122, `^Error: lock "a"`},
		{`p='oarlock lock --permits 2 --no-wait a --'; $p $p sh -c "echo two; $p true"`, 122, `^two\n.*held`},
		{`oarlock lock --permits 2 a -- oarlock lock --permits 3 a -- true`, 125, `permits is 2, not 3`},
		{`oarlock lock --shard 1 a -- oarlock lock --shard 2 --no-wait a -- true`, 0, `^$`},
		{`oarlock lock --shard 3 a -- true`, 125, `shard`},
		{`oarlock once j -- false`, 1, `^$`},
		{`oarlock once j -- oarlock once --no-wait j -- true`, 122, `held`},
		{`oarlock once j -- printenv OARLOCK_ATTEMPT`, 0, `^3\n$`},
		{`oarlock once j -- echo ran`, 121, `^Error: job "j" is already done\n$`},
		{`oarlock once --done-exit-code 0 j -- echo ran`, 0, `^$`},
	} {
		s.shell(t, c.script).exits(c.code, c.output)
	}
}

func (s *site) testHTTP(t *testing.T) {
	for path, want := range map[string]int{"/livez": 200, "/readyz": 200, "/metrics": 200, "/v1/status": 401} {
		response, err := http.Get(s.urls[0] + path)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("%s: got %s, want %d", path, response.Status, want)
		}
	}
	s.oarlock(t, "lock listed -- oarlock locks list --token-file token --url "+s.urls[0]).exits(0, `listed .*\[\d+\] `)
}

// See https://github.com/hashicorp/consul/issues/2489 and https://github.com/hashicorp/consul/issues/4439.
func (s *site) testSignals(t *testing.T, n *node.Node) {
	p := s.oarlock(t, `lock signals -- sh -c 'for s in 3 10 15; do trap "echo got $s" $s; done; echo ready; until read x; do :; done'`)
	p.expect("ready")
	for _, sig := range []syscall.Signal{syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGTERM} {
		waiter := s.oarlock(t, "lock signals -- echo ran")
		awaitWaiters(t, n, "signals", 1)
		p.signal(sig)
		p.expect(fmt.Sprintf("got %d\n", sig))
		waiter.signal(syscall.SIGTERM)
		waiter.exits(143, "before the command started")
	}
	p.send("\n")
	p.exits(0, "")
	s.oarlock(t, "lock --no-wait signals -- true").exits(0, "^$") // No waiter is left in the queue.
}

func (s *site) testWithGoCode(t *testing.T, n *node.Node) {
	l := must(n.Shard("key").Lock(t.Context(), "go", nil))
	s.oarlock(t, "lock --no-wait --shard-key key go -- true").exits(122, `node "go"`)
	l.Unlock(t.Context())

	// A command that exits with 0 after it was terminated has not completed its job.
	p := s.oarlock(t, `once forced -- sh -c 'trap "exit 0" TERM; echo $OARLOCK_FENCING_TOKEN; while :; do sleep 1; done'`)
	shard := n.Shard("forced")
	if err := shard.ForceRelease(t.Context(), "forced", node.Token(must(strconv.Atoi(p.expect(`(\d+)\n`))))); err != nil {
		t.Fatal(err)
	}
	p.exits(123, "lost")
	s.oarlock(t, "once forced -- true").exits(0, "^$")
	_, err := shard.RunOnce(t.Context(), "forced", nil, func(context.Context, *node.Run) ([]byte, error) { return nil, nil })
	if !errors.Is(err, node.ErrAlreadyDone) {
		t.Errorf("got %v, want ErrAlreadyDone", err)
	}
	for j, err := range shard.Jobs(t.Context(), "forced") {
		if j.Keep != 0 {
			t.Errorf("got %+v, %v, want a record that is kept forever", j, err)
		}
	}
}

// stubborn survives SIGTERM, and so does its child. It prints the IDs of its parent, itself and its
// child, and exits after a line of input.
const stubborn = `sh -c 'trap "" TERM; sleep 100 & trap "echo term" TERM; echo pids $PPID $$ $!; until read x; do sleep 0.1; done'`

// See https://github.com/hashicorp/consul/issues/2022.
func (s *site) testNoOverlap(t *testing.T, n *node.Node) {
	run, wait := concurrentCases(t)
	defer wait()
	stop := func(p *process, _ int) { p.signal(syscall.SIGSTOP) }
	kill := func(p *process, _ int) { syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) }
	killWatchdog := func(p *process, watchdog int) {
		// A forwarded signal shows that the watchdog has reported the group. Until then, its death
		// ends only the first process, as docs/scripts.md says.
		p.signal(syscall.SIGTERM)
		p.expect("term\n")
		syscall.Kill(watchdog, syscall.SIGKILL)
	}
	for name, c := range map[string]struct {
		verb   string
		fault  func(p *process, watchdog int)
		code   int
		output string
	}{
		"LockPaused":     {"lock", stop, 123, "(?s)term\n.*lost"},
		"OncePaused":     {"once", stop, 123, "(?s)term\n.*lost"},
		"LockKilled":     {"lock", kill, -1, "term\n"},
		"OnceKilled":     {"once", kill, -1, "term\n"},
		"WatchdogKilled": {"lock", killWatchdog, 125, "watchdog died"},
		"Leftovers":      {"lock", func(p *process, _ int) { p.send("\n") }, 0, "in the background"},
	} {
		run(name, func(t *testing.T) {
			p := s.oarlock(t, fmt.Sprintf("%s --ttl 3s --kill-after 1s %s -- %s", c.verb, name, stubborn))
			pids := strings.Fields(p.expect(`pids (.*)\n`))
			next := s.oarlock(t, fmt.Sprintf(`%s %s -- sh -c 'grep -s "^State:.[^Z]" /proc/%s/status /proc/%s/status; echo next'`, c.verb, name, pids[1], pids[2]))
			c.fault(p, must(strconv.Atoi(pids[0])))
			next.exits(0, "^next\n$")
			p.signal(syscall.SIGCONT)
			p.exits(c.code, c.output)
		})
	}
	// See https://github.com/etcd-io/etcd/issues/9921.
	run("WaiterPaused", func(t *testing.T) {
		l := must(n.Shard("queue").Lock(t.Context(), "queue", nil))
		p := s.oarlock(t, "lock --ttl 3s queue -- echo ran")
		awaitWaiters(t, n, "queue", 1)
		p.signal(syscall.SIGSTOP)
		awaitWaiters(t, n, "queue", 0)
		p.signal(syscall.SIGCONT)
		awaitWaiters(t, n, "queue", 1)
		l.Unlock(t.Context())
		p.exits(0, "^ran\n$")
	})
	// Only the token prevents this overlap, but the command must not count as a success.
	run("BothPaused", func(t *testing.T) {
		p := s.oarlock(t, "lock --ttl 3s --kill-after 0s both -- sh -c 'echo $PPID; read x'")
		watchdog := must(strconv.Atoi(p.expect(`(\d+)\n`)))
		p.signal(syscall.SIGSTOP)
		unix.Waitid(unix.P_PID, p.cmd.Process.Pid, new(unix.Siginfo), unix.WSTOPPED, nil)
		syscall.Kill(watchdog, syscall.SIGSTOP)
		s.oarlock(t, "lock both -- true").exits(0, "^$")
		p.send("\n")
		p.signal(syscall.SIGCONT)
		p.exits(123, "lost")
	})
	run("LongerThanTTL", func(t *testing.T) { s.oarlock(t, "lock --ttl 4s long -- sleep 5").exits(0, "^$") })
	run("Timeout", func(t *testing.T) { s.oarlock(t, "lock --timeout 2s slow -- sleep 100").exits(124, "--timeout") })
	for flag, want := range map[string]string{"--secret-file token": "different secret", "--cluster-name other": "names differ"} {
		run("Refused", func(t *testing.T) { s.oarlock(t, "lock --connect-timeout 4s "+flag+" a -- true").exits(125, want) })
	}
	run("NoSecret", func(t *testing.T) {
		const command = "env -u OARLOCK_SECRET -u OARLOCK_SECRET_FILE oarlock lock --connect-timeout 4s a -- true"
		s.oarlock(t, "lock no-secret -- "+command).exits(125, "probably has a secret")
	})
}

// Holders and waiters outlast an election, and a holder without a quorum ends in time.
//
// See https://github.com/hashicorp/consul/issues/1162, https://github.com/hashicorp/consul/issues/5437
// and https://github.com/hashicorp/consul/issues/9788.
func (s *site) testOutage(t *testing.T, n *node.Node) {
	holder := s.oarlock(t, "lock outage -- sh -c 'echo ready; read x'")
	holder.expect("ready")
	waiter := s.oarlock(t, "lock outage -- echo ran")
	awaitWaiters(t, n, "outage", 1)
	s.ownerOf(t, n, "outage").signal(syscall.SIGKILL)
	s.oarlock(t, "lock --connect-timeout 1m --no-wait outage -- true").exits(122, "held")
	holder.send("\n")
	holder.exits(0, "^ready\n$")
	waiter.exits(0, "^ran\n$")

	holder = s.oarlock(t, "lock --ttl 2s --kill-after 0s outage -- "+stubborn)
	holder.expect("pids")
	job := s.oarlock(t, `once --ttl 1h outage -- sh -c 'trap "" TERM; echo ready; read x'`)
	job.expect("ready")
	second := s.ownerOf(t, n, "outage")
	second.signal(syscall.SIGTERM)
	second.exits(0, "shutting down")
	job.send("\n")
	holder.exits(123, "lost")
	// A signal goes to the command if that has not ended yet. A further signal must not arrive while
	// the process is exiting, because it no longer handles signals then.
	eventually(func() bool {
		job.signal(syscall.SIGTERM)
		select {
		case <-job.done:
			return true
		case <-time.After(10 * abandonTimeout):
			return false
		}
	})
	job.exits(120, "may run again")
}
