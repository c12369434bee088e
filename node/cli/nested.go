package cli

import (
	"crypto/sha256"
	"fmt"
	"os"
	"strings"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cli/internal/supervise"
)

// holdsVariable lists the holds under which a process runs, each as KEY:TOKEN and a semicolon.
const holdsVariable = "OARLOCK_HOLDS"

// holdKey identifies the lock or job. It includes the session of this process, because a daemon
// inherits the variable but does not run under the hold.
func (h *holder) holdKey(shard *node.Shard) string {
	sum := sha256.Sum256(fmt.Appendln(nil, h.guest.Status().Cluster, shard.ID(), supervise.Session(), h.cmd.Name(), h.arg(0)))
	return fmt.Sprintf("%x:", sum[:8])
}

// nested reports whether waiting would be a deadlock, because the commands that enclose this one hold
// the name, or all of its permits. Even a second reader would wait behind a writer that waits for the first.
func (h *holder) nested() bool {
	return strings.Count(os.Getenv(holdsVariable), h.key) >= max(h.permits(), 1)
}

// permits returns the size of the semaphore, or 0.
func (h *holder) permits() int {
	permits, _ := h.cmd.Flags().GetInt("permits") // once has no such flag.
	return permits
}

// explainNested adds the cause to an ErrHeld. Unless the caller has limited the wait, the result is a
// mistake that --held-exit-code must not hide.
func (h *holder) explainNested(err error) error {
	err = fmt.Errorf("%w\nan enclosing %s command holds %q and waits for this command: use another name", err, h.cmd.Name(), h.arg(0))
	if h.limitsWait() {
		return err
	}
	return &exitError{exitFailed, err}
}
