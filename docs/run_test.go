//go:build integration && unix

package docs_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// A reader who saves the tutorial's files and types its commands sees the output that it shows.
func TestMixed_Tutorial(t *testing.T) {
	requireMixed(t)
	t.Parallel()
	if err := exec.Command("curl", "--retry-all-errors", "--version").Run(); err != nil {
		t.Skipf("the tutorial needs curl 7.71 or later: %v", err)
	}
	script, want := transcript(t, readPages(t)["docs/tutorial.md"])
	if !strings.Contains(script, "go test") {
		t.Fatalf("the tutorial runs no test:\n%s", script)
	}
	got := runInModule(t, "billing", withFreePorts(t, script))
	varying := regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:]{8}Z|\d+\.\d+s`) // dates and durations
	if diff := cmp.Diff(varying.ReplaceAllString(want, "*"), varying.ReplaceAllString(got, "*")); diff != "" {
		t.Errorf("output (-want +got):\n%s", diff)
	}
}

// The README's program and commands do what it says: the processes follow the new price, and a
// survivor continues a customer of the killed process under a higher token. The test is not parallel,
// because it could choose the tutorial's ports.
func TestMixed_Readme(t *testing.T) {
	requireMixed(t)
	readme := readPages(t)["README.md"]
	program, commands := blockWith(t, readme, "package main"), blockWith(t, readme, "kill -9")
	const (
		// The default URL must follow the ports. The admin port is 1,000 above that of --bind.
		before = "first=127.0.0.1:7401\nexport OARLOCK_URL=127.0.0.1:$((${first#*:} + 1000))\n"
		after  = `wait $! || true
			quotes() { sed -nE 's/.*customer=([^ ]+) price=25 token=([0-9]+).*/\1 \2/p' "$@"; }
			read -r customer token < <(quotes 3.log | tail -n 1)
			continued() { quotes 1.log 2.log | awk -v c="$customer" -v t="$token" '$1 == c && $2 > t'; }
			until [ -n "$(continued)" ]; do sleep 1; done
			until [ "$(./app oarlock get "$customer")" = 25 ]; do sleep 1; done`
	)
	runInModule(t, "app", save("main.go", program)+withFreePorts(t, before+commands+after))
}

// The README's loop passes the tests in testdata, which add faults to its function Do.
func TestMixed_ReadmeLoop(t *testing.T) {
	requireMixed(t)
	t.Parallel()
	program := blockWith(t, readPages(t)["README.md"], "package main")
	for old, replacement := range map[string]string{
		`"github.com/oarlock/oarlock/node/app"`: "",
		"app.Main(setUp)":                       "",
		"*app.App":                              "*testApp",
		`slog.Info("quoting"`:                   "if err := fault(customer); err != nil { return err }\n" + `slog.Info("quoting"`,
	} {
		if strings.Count(program, old) != 1 {
			t.Fatalf("the program does not have %q exactly once", old)
		}
		program = strings.Replace(program, old, replacement, 1)
	}
	tests, err := os.ReadFile("testdata/readme_test.go")
	if err != nil {
		t.Fatal(err)
	}
	runInModule(t, "app", save("main.go", program)+save("main_test.go", string(tests))+"go test")
}

// The README's program stays short.
func TestReadme_Program(t *testing.T) {
	program := blockWith(t, readPages(t)["README.md"], "package main")
	if lines := strings.Count(program, "\n"); lines > 40 {
		t.Errorf("got %d lines, want at most 40", lines)
	}
}

// blockWith returns the code of the page's first block that contains the text.
func blockWith(t *testing.T, p page, text string) string {
	t.Helper()
	i := slices.IndexFunc(p.blocks, func(b block) bool { return strings.Contains(b.code, text) })
	if i < 0 {
		t.Fatalf("%s has no block with %q", p.path, text)
	}
	return p.blocks[i].code
}

// The recipe that moves a lock from another system passes the tests in testdata.
func TestMixed_MoveLock(t *testing.T) {
	requireMixed(t)
	t.Parallel()
	p := readPages(t)["docs/alternatives.md"]
	recipe, _ := p.blocks[0].source(p.path, importable(t))
	tests, err := os.ReadFile("testdata/movelock_test.go")
	if err != nil {
		t.Fatal(err)
	}
	runInModule(t, "movelock", save("recipe.go", recipe)+save("recipe_test.go", string(tests))+"go test")
}

// requireMixed leaves a test to ".ci/run all", because linking programs takes too long for a plain go test.
func requireMixed(t *testing.T) {
	t.Helper()
	if os.Getenv("OARLOCK_MIXED") == "" {
		t.Skip("set OARLOCK_MIXED=1 to run the manual's programs")
	}
}

// transcript returns a shell script that follows a page, and the output that the page shows.
func transcript(t *testing.T, p page) (script, output string) {
	t.Helper()
	files := map[string]string{}
	for _, b := range p.blocks {
		switch b.language {
		case "go":
			files[b.fileName()] = b.code
			script += save(b.fileName(), b.code)
		case "diff":
			before := regexp.MustCompile(`(?m)^(\+.*\n|.)`).ReplaceAllString(b.code, "")
			after := regexp.MustCompile(`(?m)^(-.*\n|.)`).ReplaceAllString(b.code, "")
			if strings.Count(files["main.go"], before) != 1 {
				t.Fatalf("%s:%d: the diff does not match one place in main.go", p.path, b.line)
			}
			files["main.go"] = strings.Replace(files["main.go"], before, after, 1)
			script += save("main.go", files["main.go"])
		case "console":
			for line := range strings.Lines(b.code) {
				if command, ok := strings.CutPrefix(line, "$ "); ok {
					script += command
				} else {
					output += line
				}
			}
		}
	}
	return script, output
}

// save returns a shell command that writes a file.
func save(name, text string) string {
	return fmt.Sprintf("cat >%s <<'END'\n%sEND\n", name, text)
}

// withFreePorts replaces the ports that the manual uses for three processes.
func withFreePorts(t *testing.T, script string) string {
	t.Helper()
	return strings.NewReplacer(":740", freePortPrefix(t, 2000), ":808", freePortPrefix(t, 2600), ":840", freePortPrefix(t, 1500)).Replace(script)
}

// freePortPrefix returns a colon and four digits that name a free port when 1, 2 or 3 is appended. The
// digits are from least to least+499, which must keep the ports below those that the kernel assigns.
func freePortPrefix(t *testing.T, least int) string {
	t.Helper()
	free := func(port string) bool {
		l, err := net.Listen("tcp", "127.0.0.1"+port)
		return err == nil && l.Close() == nil
	}
	for _, i := range rand.Perm(500) {
		if p := fmt.Sprint(":", least+i); free(p+"1") && free(p+"2") && free(p+"3") {
			return p
		}
	}
	t.Fatal("found no free ports")
	return ""
}

// runInModule runs a bash script as if in a new module that imports oarlock, and returns its standard
// output. It fails the test at the first command that fails, and leaves no process running.
func runInModule(t *testing.T, module, script string) string {
	t.Helper()
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("bash is not installed")
	}
	clone, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	// The go command runs in the clone, so that it shares the build cache and needs no network.
	const setup = `trap 'set +e; tail -n 30 *.log >&2; kill -9 $(jobs -p); wait' EXIT
		set -o pipefail
		unset "${!OARLOCK_@}" # The shell may have the settings of a real cluster.
		export no_proxy=127.0.0.1
		module=$1 clone=$2
		go() {
			case $1 in
			build) command go -C "$clone" build -ldflags=-s -o "$PWD/$module" "$PWD"/*.go ;;
			test) command go -C "$clone" test -count=1 "$PWD"/*.go | sed "s/command-line-arguments/$module/" ;;
			*) [ "$*" = "mod tidy" ] ;;
			esac
		}
	`
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "bash", "-exc", setup+script, "bash", module, clone)
	cmd.Dir, cmd.Stderr, cmd.WaitDelay = t.TempDir(), &stderr, 10*time.Second
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // runs the trap
	out, err := cmd.Output()
	t.Log(stderr.String())
	if err != nil {
		t.Fatalf("%v, after this output:\n%s", err, out)
	}
	return string(out)
}
