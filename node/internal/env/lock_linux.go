package env

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// lockFile takes an open file description lock; see fcntl(2). The process-associated lock that vfs
// takes is released as soon as any code in the process reads and closes the file, as a backup of
// the directory does. lockFile falls back to that lock if the system has no other.
func lockFile(fs vfs.FS, name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o666)
	if err != nil {
		return nil, err
	}
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, fmt.Errorf("lock %s: %w", name, err)
	}
	l := fileLock(fd)
	switch err := l.set(unix.F_WRLCK); {
	case errors.Is(err, unix.EINVAL):
		if err := unix.Close(fd); err != nil {
			return nil, err
		}
		return lockName(fs, name)
	case err != nil:
		return nil, errors.Join(fmt.Errorf("lock %s: %w", name, err), unix.Close(fd))
	}
	return l, nil
}

// fileLock is the descriptor of a locked file. It is not an os.File, because the garbage collector
// would close an unreferenced os.File and so release the lock.
type fileLock int

// Close unlocks the file first, because a child process that is starting may briefly share the
// descriptor.
func (l fileLock) Close() error { return errors.Join(l.set(unix.F_UNLCK), unix.Close(int(l))) }

func (l fileLock) set(kind int16) error {
	return unix.FcntlFlock(uintptr(l), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind}) // the whole file
}
