package disk

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/cockroachdb/pebble/v2"

	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/storage"
)

// diskError is a disk error that already names its remedy.
type diskError struct{ error }

// Unwrap returns the underlying error.
func (e diskError) Unwrap() error { return errors.Unwrap(e.error) }

// Explain adds the data directory and a remedy to a disk error. It returns other errors unchanged.
func Explain(dir string, err error) error {
	var remedy string
	switch {
	case errors.As(err, new(diskError)):
		return err
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		remedy = "is on a full disk: make room and start the node again"
	case errors.Is(err, syscall.EROFS):
		remedy = "is on a disk that is read-only: see why, and start the node again when it can be written"
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		remedy = "cannot be used while no file descriptor is left: raise the limit (ulimit -n) and start the node again"
	case errors.Is(err, syscall.EIO):
		// Data that a failed sync left in memory remains readable until the machine restarts, so
		// the same directory must not be trusted again.
		remedy = "is on a disk that fails: start the node with an empty directory on a sound one, while the other nodes have its data. If several nodes fail like this, delete nothing, and restart their machines"
	case errors.Is(err, storage.ErrDamaged), pebble.IsCorruptionError(err):
		remedy = "is damaged, or on a disk that loses what was synced: restore the whole directory as its node left it, never an older copy, or give an empty one to start as a new node, while the other nodes have its data"
	case errors.Is(err, raft.ErrWentBack):
		// The node may have voted and acknowledged more entries since that state.
		remedy = "is an older copy, or on a disk that loses synced data: start the node with an empty directory, provided that the other nodes have its data"
	default:
		return err
	}
	return diskError{fmt.Errorf("Config.Dir = %q %s: %w", dir, remedy, err)}
}
