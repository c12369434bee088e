package writeback

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// flush waits for the previous piece of the file and starts writing the next. It is not a sync,
// because file systems on object stores upload or even complete the whole file at each sync.
func flush(f *os.File) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = conn.Control(func(fd uintptr) {
		failed = unix.SyncFileRange(int(fd), 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE)
	})
	switch {
	case errors.Is(failed, unix.EPERM): // A seccomp filter forbids the call.
		return errors.ErrUnsupported
	case failed != nil:
		return &os.PathError{Op: "flush", Path: f.Name(), Err: failed}
	}
	return err
}
