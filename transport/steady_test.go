package transport

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"
)

// slowConn accepts a few bytes before each deadline.
type slowConn struct {
	net.Conn
	takes, took int
}

func (c *slowConn) SetWriteDeadline(time.Time) error { return nil }

func (c *slowConn) Write(b []byte) (int, error) {
	n := min(len(b), c.takes)
	c.took += n
	if n < len(b) {
		return n, os.ErrDeadlineExceeded
	}
	return n, nil
}

// A large message gets through a link that accepts less than one piece before each deadline. The
// write fails on a link that accepts nothing.
func TestWriteSteadily_SlowLink(t *testing.T) {
	const size = 3*writeChunk + 7
	c := &slowConn{takes: writeChunk / 10}
	if err := WriteSteadily(c, make([]byte, size), time.Second); err != nil || c.took != size {
		t.Errorf("slow link: got %d bytes and %v, want %d", c.took, err, size)
	}
	if err := WriteSteadily(&slowConn{}, make([]byte, size), time.Second); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("stuck link: got %v", err)
	}
}
