//go:build integration

package cli

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The name stays held until the command's descendants have ended, and no longer.
func (s *site) testDescendants(t *testing.T) {
	run, wait := concurrentCases(t)
	defer wait()
	os.WriteFile(s.dir+"/work", []byte(`trap "" TERM HUP; echo work $$; exec sleep 100 >&- 2>&-`), 0o600)
	for name, c := range map[string]struct {
		ttl    string // short only if the next holder has to wait for the expiry
		script string
		fault  func(p *process, watchdog int)
	}{
		"OwnGroup":   {"3s", "timeout 100 sh work; echo next", func(p *process, _ int) { p.signal(syscall.SIGKILL) }},
		"JobControl": {"1h", "set -m; (sh work &); read x", func(p *process, _ int) { p.send("\n") }},
		"Nested":     {"1h", "oarlock lock --kill-after 1m inner -- sh work; echo next", func(p *process, _ int) { p.signal(syscall.SIGTERM) }},
		"NoWatchdog": {"3s", "timeout 100 env -i sh work; echo next", func(_ *process, watchdog int) { syscall.Kill(watchdog, syscall.SIGKILL) }},
	} {
		run(name, func(t *testing.T) {
			p := s.oarlock(t, fmt.Sprintf("lock --ttl %s --kill-after 0s %s -- bash -c 'echo $PPID; %s'", c.ttl, name, c.script))
			watchdog, work := must(strconv.Atoi(p.expect(`(\d+)\n`))), p.expect(`work (\d+)\n`)
			defer must(os.FindProcess(must(strconv.Atoi(work)))).Kill()
			c.fault(p, watchdog)
			s.oarlock(t, fmt.Sprintf(`lock %s -- sh -c '! grep -s "^State:.[^Z]" /proc/%s/status'`, name, work)).exits(0, "^$")
		})
	}
	// The daemon survives, and never reaps the filter that the shell has made its child.
	run("Daemon", func(t *testing.T) {
		p := s.oarlock(t, `lock daemon -- bash -c 'setsid sh -c "echo \$\$; exec sleep 100 2>&-" > >(cat) & read x'`)
		daemon := must(os.FindProcess(must(strconv.Atoi(p.expect(`(\d+)\n`)))))
		defer daemon.Kill()
		p.send("\n")
		p.exits(0, "")
		s.shell(t, fmt.Sprintf("grep ^State /proc/%d/status", daemon.Pid)).exits(0, "sleeping|running")
	})
	for name, c := range map[string]struct {
		flags, script string
		code, next    int
		output        string
	}{
		"Leftovers":       {"", "sleep 100 &", 0, 121, "Warning.*background.*--strict"},
		"StrictLeftovers": {"--strict", "timeout 100 sleep 100 &", 119, 0, "background"},
		"StrictFailure":   {"--strict", "(while kill -0 $$; do sleep 0.05; done; exit 1) &", 119, 0, "background"},
		"StrictFilter":    {"--strict", "exec > >(cat); echo done", 0, 121, "^done\n$"},
		"Signal":          {"", "kill $0; while :; do sleep 0.1; done", 0, 121, "Warning.*terminated.*--strict"},
		"StrictSignal":    {"--strict", "kill $0; while :; do sleep 0.1; done", 143, 0, "terminated"},
		// Like Ctrl-C, this signal bypasses oarlock. The forwarded signal shows that the start is complete.
		"StrictGroup": {"--strict", `trap "kill 0" USR1; kill -USR1 $0; while :; do sleep 0.1; done`, 143, 0, "terminated"},
	} {
		run(name, func(t *testing.T) {
			s.oarlock(t, fmt.Sprintf(`once %s %s -- bash -c 'trap "exit 0" TERM; %s' $$`, c.flags, name, c.script)).exits(c.code, c.output)
			s.oarlock(t, "once "+name+" -- true").exits(c.next, "")
		})
	}
}

// A command that would wait for its own caller fails, and other nested commands run.
func (s *site) testNested(t *testing.T) {
	for script, code := range map[string]int{
		"$l n -- $l --held-exit-code 0 n -- true":                          125,
		"$l --shared n -- $l m -- $l n -- true":                            125,
		"$l n -- $l --wait 1h n -- true":                                   122,
		"$l n -- $l --shared n -- true":                                    125,
		"p='--permits 2 n --'; $l $p $l $p $l $p true":                     125,
		"oarlock once n -- oarlock once --timeout 10s n -- true":           125,
		"$l --shared n -- $l --shared n -- oarlock once m -- $l m -- true": 0,
	} {
		s.shell(t, "l='oarlock lock --timeout 20s'; "+script).exits(code, map[int]string{0: "^$", 122: "enclosing", 125: "enclosing"}[code])
	}
}

// The manual's billing recipes give rising tokens, and do not record unfinished work.
func (s *site) testRecipes(t *testing.T) {
	for page, path := range []string{"../../docs/scripts.md", "../../docs/cli.md"} {
		recipe := regexp.MustCompile(`oarlock once .*billing-.* -- `).FindString(string(must(os.ReadFile(path))))
		if !strings.Contains(recipe, "--strict") || strings.Contains(recipe, "--join") { // The test must stay on loopback.
			t.Fatalf("%s: got %q, want --strict and no --join", path, recipe)
		}
		last := 0
		for day := range 7 {
			date := time.Date(2030+page, 1, 1+day, 0, 0, 0, 0, time.UTC).Format(time.DateOnly)
			p := s.shell(t, "date() { echo "+date+"; }; "+recipe+"printenv OARLOCK_FENCING_TOKEN")
			p.exits(0, `^\d+\n$`)
			token, _ := strconv.Atoi(strings.TrimSpace(p.out.String()))
			if token <= last {
				t.Fatalf("%s, %s: got the token %d after %d", path, date, token, last)
			}
			last = token
		}
	}
}
