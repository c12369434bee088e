//go:build integration && unix

package app_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// The message of log.Fatal shows at every level.
func TestMain_FatalShows(t *testing.T) {
	t.Parallel()
	for _, level := range []string{"warn", "off"} {
		args := append(strings.Fields(dev), "--fatal", "no-database", "--log-level", level, "--dir", t.TempDir())
		cmd := exec.Command(os.Args[0], args...)
		cmd.Env = append(os.Environ(), childVariable+"=1")
		cmd.StdinPipe() // The child ends when its input does.
		out, err := cmd.CombinedOutput()
		if err == nil || !strings.Contains(string(out), "msg=no-database") {
			t.Errorf("%s: got %q, %v, want a failure with its cause", level, out, err)
		}
	}
}
