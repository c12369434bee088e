//go:build integration

package strain

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// Each sync of another program succeeds, and waits for at least the delay.
func TestDisk_Start(t *testing.T) {
	const delay = 100 * time.Millisecond
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	var disk Disk
	disk.SetDelay(delay)
	for _, args := range [][]string{{file, file}, {"-d", file, file}} {
		cmd, began := exec.Command("sync", args...), time.Now()
		if err := disk.Start(cmd); err != nil {
			t.Skipf("this machine cannot delay the syncs of the sync command: %v", err)
		}
		if err := cmd.Wait(); err != nil || time.Since(began) < 2*delay {
			t.Errorf("%v: got %v after %v, want success after at least %v", cmd, err, time.Since(began), 2*delay)
		}
	}
}
