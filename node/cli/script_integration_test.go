//go:build integration

package cli

import (
	"testing"
)

// The scripts run the commands as processes, against nodes with real sockets and disks.
func TestScripts(t *testing.T) {
	t.Parallel()
	runScripts(t, "testdata/script")
}
