package env

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	heartbeatEvery = 100 * time.Millisecond
	heartbeatWait  = time.Second // a holder that is silent for this long counts as gone
)

var errOtherSandbox = errors.New("a process in another gVisor sandbox holds the lock")

// systemDisk returns the machine's file system.
func systemDisk() vfs.FS {
	version, _ := os.ReadFile("/proc/version")
	if isGVisor(string(version)) {
		return &sandboxDisk{FS: disk{vfs.Default}}
	}
	return disk{vfs.Default}
}

// isGVisor recognizes gVisor by the fixed kernel version that it reports in /proc/version.
func isGVisor(version string) bool {
	return strings.Contains(version, "-gvisor") ||
		strings.Contains(version, "#1 SMP Sun Jan 10 15:06:54 PST 2016") // older releases
}

// sandboxDisk is one node's file system under gVisor, which keeps file locks inside each sandbox.
// Two sandboxes that mount one volume could both lock the directory. The node's first lock, that of
// the directory, therefore also has a heartbeat, which other sandboxes can see.
//
// The heartbeat does not reveal a node whose sandbox is paused.
type sandboxDisk struct {
	vfs.FS
	beating atomic.Bool
}

// Unwrap returns the underlying file system.
func (d *sandboxDisk) Unwrap() vfs.FS { return d.FS }

// Lock locks a file. The first lock takes heartbeatWait.
func (d *sandboxDisk) Lock(name string) (io.Closer, error) {
	lock, err := d.FS.Lock(name)
	if err != nil || !d.beating.CompareAndSwap(false, true) {
		return lock, err
	}
	// The file stays open as long as the lock: closing it would release a lock of the process.
	file, err := os.OpenFile(name, os.O_RDWR, 0)
	if err == nil {
		err = claim(file)
		if err != nil {
			_ = file.Close()
		}
	}
	if err != nil {
		d.beating.Store(false)
		return nil, errors.Join(err, lock.Close())
	}
	h := &heartbeat{lock: lock, file: file, stop: make(chan struct{}), done: make(chan struct{})}
	go h.run() // stops when Close is called, which waits for it
	return h, nil
}

// claim writes a random mark to the file and checks that the mark stays. A running holder
// overwrites it. Of two processes that claim at the same time, the later one wins.
func claim(file *os.File) error {
	mark := []byte(rand.Text())
	if _, err := file.WriteAt(mark, 0); err != nil {
		return err
	}
	time.Sleep(heartbeatWait)
	found := make([]byte, len(mark))
	if _, err := file.ReadAt(found, 0); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if !bytes.Equal(found, mark) {
		return fmt.Errorf("lock %s: %w", file.Name(), errOtherSandbox)
	}
	return nil
}

// A heartbeat is a held lock whose file is rewritten until Close.
type heartbeat struct {
	lock       io.Closer
	file       *os.File
	stop, done chan struct{}
}

func (h *heartbeat) run() {
	defer close(h.done)
	t := time.NewTicker(heartbeatEvery)
	defer t.Stop()
	for {
		_, _ = h.file.WriteAt([]byte(rand.Text()), 0) // the node notices a failing disk by itself
		select {
		case <-t.C:
		case <-h.stop:
			return
		}
	}
}

// Close stops the heartbeat and releases the lock.
func (h *heartbeat) Close() error {
	close(h.stop)
	<-h.done
	return errors.Join(h.file.Close(), h.lock.Close())
}
