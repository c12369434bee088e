package env

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// privateLocks is a file system whose locks no other sandbox sees. Like Pebble's, its Lock
// truncates the file.
type privateLocks struct{ vfs.FS }

func (privateLocks) Lock(name string) (io.Closer, error) {
	return os.Create(name)
}

func sandbox() *sandboxDisk { return &sandboxDisk{FS: privateLocks{vfs.Default}} }

// A second sandbox cannot lock the directory until the first has released it.
func TestSandboxDisk_Lock(t *testing.T) {
	name := filepath.Join(t.TempDir(), "LOCK")
	synctest.Test(t, func(t *testing.T) {
		first := sandbox()
		lock, err := first.Lock(name)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := sandbox().Lock(name); !errors.Is(err, errOtherSandbox) {
			t.Errorf("got %v, want %v", err, errOtherSandbox)
		}
		began := time.Now()
		inner, err := first.Lock(name + "-inner")
		if err != nil || time.Since(began) > 0 {
			t.Fatalf("a further lock of the holder: got %v after %v, want no error and no wait", err, time.Since(began))
		}
		if err := errors.Join(inner.Close(), lock.Close()); err != nil {
			t.Fatal(err)
		}
		lock, err = sandbox().Lock(name)
		if err != nil {
			t.Fatalf("after the release: %v", err)
		}
		lock.Close()
	})
}

// Of sandboxes that start at nearly the same time, exactly one gets the lock.
func TestSandboxDisk_Lock_Concurrent(t *testing.T) {
	name := filepath.Join(t.TempDir(), "LOCK")
	synctest.Test(t, func(t *testing.T) {
		const sandboxes = 3
		locks := make(chan io.Closer)
		for i := range sandboxes {
			go func() { // stops when its result is taken
				time.Sleep(time.Duration(i) * heartbeatWait / 3)
				lock, _ := sandbox().Lock(name)
				locks <- lock
			}()
		}
		holders := 0
		for range sandboxes {
			if lock := <-locks; lock != nil {
				holders++
				defer lock.Close()
			}
		}
		if holders != 1 {
			t.Errorf("got %d holders, want 1", holders)
		}
	})
}

func TestIsGVisor(t *testing.T) {
	for version, want := range map[string]bool{
		"Linux version 4.4.0 #1 SMP Sun Jan 10 15:06:54 PST 2016\n":             true,
		"Linux version 6.1.0-18-amd64 #1 SMP PREEMPT_DYNAMIC Debian 6.1.76-1\n": false,
		"Linux version 4.19.0-gvisor":                                           true,
		"":                                                                      false,
	} {
		if got := isGVisor(version); got != want {
			t.Errorf("%q: got %v, want %v", version, got, want)
		}
	}
}
