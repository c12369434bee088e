package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/raft/raftlog"
	"github.com/oarlock/oarlock/node/internal/storage"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
)

// Restore is the remedy for a data directory that is damaged or incomplete, and that the node cannot rebuild.
const Restore = "restore the whole directory as the node left it, never an older copy, " +
	"or start as a new node with an empty directory if the other nodes have the data"

const goneRemedy = "was deleted, moved, replaced or unmounted while the node was running: " + Restore

// Damaged makes err match base.ErrDirUnusable.
func Damaged(err error) error { return base.Mark(err, base.ErrDirUnusable) }

// diskError is a disk error that already names its remedy.
type diskError struct{ error }

// Unwrap returns the underlying error.
func (e diskError) Unwrap() error { return errors.Unwrap(e.error) }

// MayBeIntact reports whether err comes from the operating system or has a remedy of its own. Such
// an error is no reason to advise Restore.
func MayBeIntact(err error) bool {
	return errors.As(Explain("", err), new(diskError)) ||
		errors.As(err, new(syscall.Errno)) && !errors.Is(err, fs.ErrNotExist)
}

// Error leaves out a line without meaning that Pebble adds to the error of a damaged table.
func (e diskError) Error() string {
	return strings.ReplaceAll(e.error.Error(), "\n<corruption detail carrier>", "")
}

// Explain adds the data directory and a remedy to a disk error. It returns other errors unchanged. The remedy
// for damage is left to the caller, who knows whether the node may rebuild itself.
func Explain(dir string, err error) error {
	var remedy string
	switch {
	case errors.As(err, new(diskError)):
		return err
	case errors.Is(err, datadir.ErrGone):
		remedy = goneRemedy
	case errors.Is(err, fs.ErrPermission) && !errors.As(err, new(*net.OpError)):
		remedy = fmt.Sprintf("is not accessible to this process (user ID %d): keep the data, "+
			"and correct the owner and permissions of the directory and its files, or run as their owner", os.Geteuid())
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		remedy = "is on a full disk: free some space and restart the node"
	case errors.Is(err, syscall.EROFS):
		remedy = "is on a read-only file system: make it writable and restart the node"
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		remedy = "cannot be used while no file descriptor is left: raise the limit (ulimit -n) and restart the node"
	case errors.Is(err, syscall.EIO):
		// Data that a failed sync left in memory remains readable until the machine restarts, so
		// the same directory must not be trusted again.
		remedy = "is on a failing disk: start the node with an empty directory on a healthy disk, if the other nodes have the data. " +
			"If several nodes fail like this, delete nothing and reboot their machines"
	case errors.Is(err, storage.ErrDamaged), pebble.IsCorruptionError(err), errors.Is(err, raftlog.ErrCorrupt):
		remedy = "is damaged, or on a disk that loses synced data"
		err = base.Mark(err, base.ErrDirUnusable)
	case errors.Is(err, raft.ErrWentBack):
		// The node may have voted and acknowledged more entries since that state.
		remedy = "is an older copy, or on a disk that loses synced data"
		err = base.Mark(err, base.ErrDirUnusable)
	case errors.Is(err, storage.ErrStoreFailed) && errors.Is(err, fs.ErrNotExist):
		remedy = goneRemedy // A write noticed it before WatchPresence did.
	default:
		return err
	}
	return diskError{fmt.Errorf("Config.Dir = %q %s: %w", dir, remedy, err)}
}
