//go:build integration && unix

package examples

import (
	"strings"
	"testing"

	"github.com/oarlock/oarlock/examples/internal/procs/procstest"
)

// Scheduled backups are pruned, the newest restores, and each night is billed once.
func TestProcess_Backup(t *testing.T) {
	t.Parallel()
	x := procstest.Start(t, "backup", procstest.Patience)
	out := x.Output(t, 0)
	for _, text := range []string{"Billed Monday", "Billed Tuesday", "Billed Wednesday", "newest of 2 backups", "Tuesday is held"} {
		if got := strings.Count(out, text); got != 1 {
			t.Errorf("got %q %d times, want once:\n%s", text, got, out)
		}
	}
	x.WantNothing(t)
}
