//go:build unix

package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// inheritOwner makes the private file f, which root is about to store at path, readable by the user
// it is meant for: the owner of the file that it replaces, or else the owner of the directory. A
// sticky directory is shared by all users, so root keeps a file there.
func inheritOwner(f *os.File, path string) error {
	model, err := os.Stat(filepath.Dir(path))
	if err != nil || os.Geteuid() != 0 || model.Mode()&os.ModeSticky != 0 {
		return err
	}
	// In a shared directory, anyone could have put a file there in order to be given the data.
	if old, err := os.Lstat(path); err == nil && f.Name() != path && model.Mode()&0o022 == 0 {
		model = old
	}
	owner, ok := model.Sys().(*syscall.Stat_t)
	if !ok || owner.Uid == 0 {
		return nil
	}
	if err := f.Chown(int(owner.Uid), int(owner.Gid)); err != nil {
		return fmt.Errorf("user %d may be unable to read %s: %w", owner.Uid, path, err)
	}
	return nil
}
