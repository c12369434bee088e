package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// giveToOwner gives what root has restored to the user whose directory it was restored into.
func (t *Draft) giveToOwner() error {
	existing := t.Path
	if len(t.created) > 0 {
		existing = filepath.Dir(t.created[len(t.created)-1])
	}
	return giveToOwner(t.d.fs, existing, t.Path)
}

// giveToOwner gives the node's files in dir, and the directories that lead from top to dir, to the
// owner of top. Otherwise a service could not open what root has written into its directory. It does
// nothing unless this process is root and top belongs to another user.
func giveToOwner(disk vfs.FS, top, dir string) error {
	info, err := disk.Stat(top)
	if err != nil {
		return err
	}
	uid, gid := ownerOf(info)
	shared := top != dir && info.Mode()&fs.ModeSticky != 0 // as /tmp is
	if os.Geteuid() != 0 || uid == 0 || shared {
		return nil
	}
	if err := chownBelow(top, dir, uid, gid); err != nil {
		return fmt.Errorf("give the files in %q to user %d: %w", dir, uid, err)
	}
	return nil
}

func chownBelow(top, dir string, uid, gid int) error {
	rel, err := filepath.Rel(top, dir)
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(top) // The user's symbolic links must not lead root elsewhere.
	if err != nil {
		return err
	}
	defer root.Close()
	entries, err := fs.ReadDir(root.FS(), rel)
	for _, e := range entries {
		name := e.Name()
		ours := name == lockFile || slices.Contains(draftFiles(), name) || strings.HasPrefix(name, runLockPrefix)
		if !ours || e.Type() == fs.ModeSymlink {
			continue
		}
		err = errors.Join(err, fs.WalkDir(root.FS(), filepath.Join(rel, name), func(path string, _ fs.DirEntry, err error) error {
			return errors.Join(err, root.Lchown(path, uid, gid))
		}))
	}
	for ; rel != "." && err == nil; rel = filepath.Dir(rel) {
		err = root.Lchown(rel, uid, gid)
	}
	return err
}
