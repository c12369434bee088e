package datadir

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oarlock/oarlock/node/internal/storage"
)

// makeDir creates dir and any missing parents, and returns once their directory entries are
// durable. Otherwise a crash could lose the whole directory, and with it everything that this node
// has promised.
func makeDir(disk vfs.FS, dir string) error {
	// Sync the parent even if dir exists, because an earlier start may have been interrupted.
	synced := []string{disk.PathDir(dir)}
	for p := disk.PathDir(dir); disk.PathDir(p) != p; p = disk.PathDir(p) {
		if _, err := disk.Stat(p); err == nil {
			break
		}
		synced = append(synced, disk.PathDir(p))
	}
	if err := disk.MkdirAll(dir, Mode); err != nil {
		return err
	}
	for _, p := range synced {
		d, err := disk.OpenDir(p)
		if err != nil {
			if errors.Is(err, fs.ErrPermission) {
				// The directory does not belong to this process, so this process did not create the
				// entry in it.
				continue
			}
			return fmt.Errorf("open %s: %w", p, err)
		}
		if err := errors.Join(d.Sync(), d.Close()); err != nil {
			return fmt.Errorf("sync %s: %w", p, err)
		}
	}
	return nil
}

// Path returns the path of a file in the directory.
func (d *Dir) Path(elem ...string) string {
	return d.fs.PathJoin(append([]string{d.dir}, elem...)...)
}

// replace atomically replaces a file in the directory, so that a crash leaves either the old or the
// new content. It returns once the file is durable.
func (d *Dir) replace(name string, b []byte) error {
	defer d.writes.Begin()()
	if err := d.Check(); err != nil { // Do not write into a directory that has replaced this one.
		return err
	}
	tmp := d.Path(name + ".tmp")
	if err := writeSynced(d.fs, tmp, b); err != nil {
		return err
	}
	if err := d.fs.Rename(tmp, d.Path(name)); err != nil {
		return fmt.Errorf("rename %s: %w", tmp, err)
	}
	if err := storage.SyncDir(d.fs, d.dir); err != nil {
		return fmt.Errorf("sync %s: %w", d.dir, err)
	}
	return nil
}

func writeSynced(fs vfs.FS, name string, b []byte) error {
	f, err := storage.Opened(func() (vfs.File, error) { return fs.Create(name, vfs.WriteCategoryUnspecified) })
	if err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	_, err = f.Write(b)
	if err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}
