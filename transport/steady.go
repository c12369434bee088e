package transport

import (
	"errors"
	"net"
	"os"
	"time"
)

// writeChunk is how much WriteSteadily writes under one deadline.
const writeChunk = 256 << 10

// A SteadyWriter is a connection that implements WriteSteadily itself. A TLS connection has to: a
// write timeout breaks its stream, so progress must be judged below the encryption.
type SteadyWriter interface {
	WriteSteadily(b []byte, stall time.Duration) error
}

// WriteSteadily writes all of b to c, however slowly the peer reads. It fails with
// os.ErrDeadlineExceeded once the peer has accepted no bytes for between stall and twice stall. It
// replaces the write deadline of c. After an error c must be closed.
func WriteSteadily(c net.Conn, b []byte, stall time.Duration) error {
	if w, ok := c.(SteadyWriter); ok {
		return w.WriteSteadily(b, stall)
	}
	for len(b) > 0 {
		if err := c.SetWriteDeadline(time.Now().Add(stall)); err != nil {
			return err
		}
		n, err := c.Write(b[:min(len(b), writeChunk)])
		if err != nil && (n == 0 || !errors.Is(err, os.ErrDeadlineExceeded)) {
			return err
		}
		b = b[n:]
	}
	return nil
}
