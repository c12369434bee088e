//go:build integration

package cli

import (
	"net"
	"os"
	"regexp"
	"strconv"
	"syscall"
	"testing"
	"time"
)

const serveAlone = "serve --bind 127.0.0.1:0 --bootstrap 1 --shards 1 --secret-file secret --dir "

// Seeds that lead to two clusters are refused, and a silent seed is not.
func TestHold_TwoClusters(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	const lock = "lock --secret-file secret --join "
	var last *process
	for _, dir := range []string{"a", "b"} {
		last = s.oarlock(t, serveAlone+dir)
		addr := last.expect(`serving: .* addr=(\S+) `)
		s.oarlock(t, lock+addr+" n -- true").exits(0, "^$")
		s.addrs = append(s.addrs, addr)
	}
	last.signal(syscall.SIGSTOP) // The second cluster accepts the connection, but answers late.
	time.AfterFunc(700*time.Millisecond, func() { last.signal(syscall.SIGCONT) })
	p := s.oarlock(t, lock+s.addrs[0]+","+s.addrs[1]+" n -- true")
	for _, addr := range s.addrs {
		p.exits(125, `--join .*[0-9a-f-]{36} at `+addr)
	}
	silent := must(net.Listen("tcp", "127.0.0.1:0"))
	defer silent.Close()
	s.oarlock(t, lock+s.addrs[0]+","+silent.Addr().String()+" n -- true").exits(0, "^$")
}

// The node shuts down gracefully after a hangup, and after the reader of its log has gone.
func TestServe_Signals(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	p := s.shell(t, "exec env --default-signal=HUP oarlock "+serveAlone+"a")
	p.expect("serving")
	p.signal(syscall.SIGHUP)
	p.exits(0, "shutting down")

	p = s.shell(t, "mkfifo log; (grep -q serving <log; echo closed) & exec oarlock "+serveAlone+"b 2>log")
	p.expect("closed")
	p.signal(syscall.SIGTERM)
	p.exits(0, "")
}

// The unit's settings keep systemd from restarting a node only if a restart cannot help.
func TestServe_UnitStopsRestarts(t *testing.T) {
	t.Parallel()
	unit := regexp.MustCompile(`(?m)^Environment=(OARLOCK_FATAL.*)\nRestartPreventExitStatus=(\d+)`).
		FindStringSubmatch(string(must(os.ReadFile("../cmd/oarlock/oarlock.service"))))
	if unit == nil {
		t.Fatal("the unit restarts the node after every exit")
	}
	s, fatal := newSite(t), must(strconv.Atoi(unit[2]))
	s.env = append(s.env, unit[1])
	first := s.oarlock(t, serveAlone+"a --token-file token")
	addr, url := first.expect(`serving: .* addr=(\S+) `), first.expect(`url=(\S+)\n`)
	for flags, code := range map[string]int{"--replicas 2": fatal, "--secret-file missing": fatal, "--token-file /dev/null": fatal, "--listen 80": fatal, "--bind " + addr: 1, "--listen " + addr: 1} {
		s.oarlock(t, serveAlone+"b "+flags).exits(code, "Error")
	}
	client := "serve --bind 127.0.0.1:0 --secret-file secret --no-replicas --name c --dir c --join " + addr
	removed := s.oarlock(t, client)
	s.oarlock(t, "wait --url "+removed.expect(`url=(\S+)\n`)).exits(0, "")
	s.oarlock(t, "remove c --force --yes --token-file token --url "+url).exits(0, "")
	removed.exits(fatal, "removed")
	s.oarlock(t, client).exits(fatal, "removed")
}

// The elements of a list lose their spaces and quotes.
func TestServe_ListVariables(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.env = append(s.env, "OARLOCK_TAGS=a=b, c = d", `OARLOCK_OLD_SECRET_FILE="token", "token"`)
	url := s.oarlock(t, serveAlone+"a --token-file token").expect(`url=(\S+)\n`)
	s.oarlock(t, "members --json --token-file token --url "+url).exits(0, `"c": ?"d"`)
}
