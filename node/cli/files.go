package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// save writes to standard output, or to a file that only its owner can read. The file appears under
// its name only once write has succeeded and the data is on disk, so a failure never damages an
// earlier file.
func (r *run) save(path string, write func(io.Writer) error) error {
	if path == standardStream {
		return write(r.out.w)
	}
	switch info, err := os.Lstat(path); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s exists and is not a regular file: give another name, or - for standard output", path)
	default:
		if err := r.confirm("%v exists and is replaced.", path); err != nil {
			return err
		}
	}
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.partial")
	if err != nil {
		return fmt.Errorf("create %s: %w", path, errors.Unwrap(err))
	}
	defer func() { _ = os.Remove(f.Name()) }() // It is gone after the rename.
	defer f.Close()
	if err := write(f); err != nil {
		return err
	}
	r.setOwner(f, path)
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	if dir, err := os.Open(filepath.Dir(path)); err == nil {
		defer dir.Close()
		_ = dir.Sync() // Not every system can sync a directory.
	}
	return nil
}

// setOwner only warns of a failure, because some volumes do not let even root change an owner.
func (r *run) setOwner(f *os.File, path string) {
	if err := inheritOwner(f, path); err != nil {
		r.log.line("Warning: %v", err)
	}
}

// A meter reports the bytes that pass through it, and fails once the command is interrupted.
type meter struct {
	r     *run
	p     *progress
	bytes int64
	total int64 // 0 if unknown
}

func (m *meter) Write(p []byte) (int, error) {
	m.bytes += int64(len(p))
	m.p.update(int(m.bytes>>10), int(m.total>>10), size(m.bytes))
	return len(p), m.r.ctx.Err()
}
