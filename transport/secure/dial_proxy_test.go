package secure

import (
	"strings"
	"testing"

	"github.com/oarlock/oarlock/transport"
)

// A proxy in front of a dead peer accepts each connection and closes it, as a plaintext peer does.
// The log does not call that a failed authentication.
func TestTransport_Dial_ClosedByProxy(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		dialler := w.secure(1, withSecrets("a"))
		w.plain(2)
		_, err := dialler.Dial(t.Context(), transport.RPC, addrOf(2))
		log := dialler.logged()
		if err == nil || !strings.Contains(log, "connection was closed") || strings.Contains(log, "authentication failed") {
			t.Errorf("got %v and the log %q, want a closed connection", err, log)
		}
	})
}
