package secure

import (
	"errors"
	"testing"
	"time"

	"github.com/oarlock/oarlock/transport"
)

// A peer that closes its port during the handshake has not failed to authenticate.
func TestTransport_Dial_PeerCloses(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		dialler, closing := w.secure(1, withSecrets("a")), w.plain(2)
		time.AfterFunc(closingTime/2, func() { closing.Close() })
		_, err := dialler.Dial(t.Context(), transport.RPC, addrOf(2))
		if err == nil || errors.Is(err, errAuthentication) || dialler.logged() != "" {
			t.Errorf("got %v and the log %q, want an error of the network and no log", err, dialler.logged())
		}
	})
}
