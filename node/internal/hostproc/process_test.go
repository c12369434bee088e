//go:build integration && unix

package hostproc_test

import (
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	_ "github.com/oarlock/oarlock/node" // the import under test
	"github.com/oarlock/oarlock/node/internal/hostproc"
	_ "github.com/oarlock/oarlock/node/internal/hostproc/testdata/logging"
)

// roleEnv makes the test binary act as a program that imports package node.
const roleEnv = "OARLOCK_HOSTPROC_ROLE"

func TestMain(m *testing.M) {
	switch os.Getenv(roleEnv) {
	case "":
		m.Run()
	case "log":
		log.Print("plain")
		slog.Error("structured")
	case "lock-out":
		lockOut()
	case "workdir":
		hostproc.Warn(nil, func(msg string, args ...any) { fmt.Println(msg, args) })
		fmt.Println("relative path works:", os.WriteFile("file", nil, 0o600) == nil)
	}
}

// lockOut makes the working directory unsearchable and restarts the program in it.
func lockOut() {
	self, err := os.Executable()
	if err == nil {
		err = os.Chmod(".", 0)
	}
	if err == nil {
		err = os.Setenv(roleEnv, "workdir")
	}
	if err == nil {
		err = syscall.Exec(self, []string{self}, os.Environ())
	}
	log.Fatal(err)
}

func output(t *testing.T, cmd *exec.Cmd, env ...string) string {
	t.Helper()
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", env, err, out)
	}
	return string(out)
}

// Importing node leaves log and slog as the program has them, also when a package of the program
// configures them during initialization.
func TestImport_KeepsStandardLoggers(t *testing.T) {
	const stamp = `\d{4}/\d\d/\d\d \d\d:\d\d:\d\d `
	for setup, want := range map[string]string{
		"default": stamp + "plain\n" + stamp + "ERROR structured\n",
		"log":     `app: process_test.go:\d+: plain\napp: process_test.go:\d+: ERROR structured\n`,
		"slog":    `time=\S+ level=INFO msg=plain\ntime=\S+ level=ERROR msg=structured\n`,
	} {
		got := output(t, exec.CommandContext(t.Context(), os.Args[0]), roleEnv+"=log", "OARLOCK_HOSTPROC_LOGGING="+setup)
		if !regexp.MustCompile("^" + want + "$").MatchString(got) {
			t.Errorf("%s: got %q, want %q", setup, got, want)
		}
	}
}

// A program starts in a working directory that it may not search, and its relative paths do not
// begin to name files elsewhere.
func TestImport_UnsearchableWorkDir(t *testing.T) {
	dir, err := os.MkdirTemp("", "hostproc") // unlike t.TempDir, another user can reach it
	if err != nil {
		t.Fatal(err)
	}
	work, program := filepath.Join(dir, "work"), filepath.Join(dir, "program")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.Mkdir(work, 0o700))
	t.Cleanup(func() {
		must(os.Chmod(work, 0o700))
		must(os.RemoveAll(dir))
	})
	binary, err := os.ReadFile(os.Args[0])
	must(err)
	must(os.WriteFile(program, binary, 0o700))
	cmd := exec.CommandContext(t.Context(), program)
	cmd.Dir = work
	if os.Getuid() == 0 { // root may search any directory
		const nobody = 65534
		for _, name := range []string{dir, work, program} {
			must(os.Chown(name, nobody, nobody))
		}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	got := output(t, cmd, roleEnv+"=lock-out", "TMPDIR="+dir)
	for _, want := range []string{"working directory was not accessible", "permission denied", "relative path works: false"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "oarlock-*")); len(left) > 0 {
		t.Errorf("got leftover directories %q", left)
	}
}

// The documentation names /debug/vars as the only route that the import adds to the default mux.
func TestImport_DefaultServeMux(t *testing.T) {
	for path, want := range map[string]bool{
		"/debug/vars": true, "/debug/pprof/": false, "/debug/requests": false, "/metrics": false, "/": false,
	} {
		_, pattern := http.DefaultServeMux.Handler(httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
		if got := pattern != ""; got != want {
			t.Errorf("%s: got registered %v, want %v: update docs/platforms.md", path, got, want)
		}
	}
}
