package env

import (
	"io"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// disk is the machine's file system.
type disk struct{ vfs.FS }

// Lock locks a file under all of its names, until the result is closed or the process exits.
func (d disk) Lock(name string) (io.Closer, error) { return lockFile(d.FS, name) }

// Unwrap returns the underlying file system.
func (d disk) Unwrap() vfs.FS { return d.FS }

// lockName locks a file by its resolved name. Within a process vfs tracks locks by name, so it
// would lock the same file again through a link or a relative path.
func lockName(fs vfs.FS, name string) (io.Closer, error) {
	dir, err := filepath.Abs(filepath.Dir(name))
	if err != nil {
		return nil, err
	}
	dir, err = filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}
	return fs.Lock(filepath.Join(dir, filepath.Base(name)))
}
