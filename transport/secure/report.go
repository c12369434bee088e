package secure

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/oarlock/oarlock/transport/internal/limit"
)

// explain adds the likely cause to an error of a handshake.
func (t *Transport) explain(err error) error {
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	// crypto/tls has no type for an alert that the peer sent.
	alert, _ := errors.AsType[*net.OpError](err)
	rejected := alert != nil && alert.Op == "remote error" && strings.Contains(alert.Error(), "certificate")
	switch {
	case (untrusted || rejected) && t.credentials.derived:
		return fmt.Errorf("the peer has a different secret, or uses certificates of its own: %w", err)
	case untrusted:
		return fmt.Errorf("the peer's certificate is not trusted: %w", err)
	case rejected:
		return fmt.Errorf("the peer does not trust this node's certificate: %w", err)
	}
	return err
}

// refuse counts and logs a refused connection.
func (t *Transport) refuse(c net.Conn, kind string, err error) {
	t.count.refused.Add(1)
	t.warn("refused a connection", c.RemoteAddr().String(), kind, err)
}

// abandoned counts a handshake that the peer did not finish. Members hang up in a handshake when
// they stop, so only a timeout is worth a warning.
func (t *Transport) abandoned(c net.Conn, err error) {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.refuse(c, "timeout", fmt.Errorf("the handshake took too long: %w", err))
	} else if t.ctx.Err() == nil {
		t.count.refused.Add(1)
	}
}

// warn logs at most one line a minute for each host and kind of problem.
func (t *Transport) warn(msg, addr, kind string, err error) {
	if t.ctx.Err() != nil {
		return
	}
	host := limit.Host(addr)
	if unlogged, ok := t.lines.Note(kind+" "+host, time.Now()); ok {
		t.log.Warn(msg, "peer", host, "err", err, "unlogged", unlogged)
	}
}
