package inflight

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"
)

type recordingConn struct {
	net.Conn
	written bytes.Buffer
}

func (c *recordingConn) Write(p []byte) (int, error) { return c.written.Write(p) }

// stopAt writes a stream in two parts, with a stop between them, and returns what the client gets.
func stopAt(stream string, at int) string {
	raw := &recordingConn{}
	c := &conn{Conn: raw, frames: newFrameScanner(0)}
	c.writing.Init()
	_, _ = io.WriteString(c, stream[:at])
	c.goAway()
	_, _ = io.WriteString(c, stream[at:])
	return raw.written.String()
}

const accepted = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n\r\n"

// The close frame comes at the next boundary, whatever the length of the current frame. It follows neither
// another close frame nor a declined upgrade.
func TestConn_GoAway(t *testing.T) {
	parts := []string{
		accepted, "\x89\x00", "\x01\x02\x88\x00", "\x80\x7e\x01\x00" + strings.Repeat("\x88", 256),
		"\x82\x7f\x00\x00\x00\x00\x00\x01\x00\x00" + strings.Repeat("x", 1<<16),
	}
	stream, start := strings.Join(parts, "")+"\x88\x00", 0
	for _, part := range parts {
		end := start + len(part)
		for _, at := range []int{start + 1, start + 2, end - 1, end} {
			if got := stopAt(stream, at); got != stream[:end]+goingAway {
				t.Errorf("stop at %d: got %d bytes, want %d and a close frame", at, len(got), end)
			}
		}
		start = end
	}
	for _, whole := range []string{stream, "HTTP/1.1 400 Bad Request\r\n\r\n"} {
		if got := stopAt(whole, len(whole)); got != whole {
			t.Errorf("%.12q: got %d bytes, want %d", whole, len(got), len(whole))
		}
	}
}

// What was written before a stop always reaches the client unchanged.
func FuzzConn_GoAway(f *testing.F) {
	f.Add(accepted+"\x81\x7e\x00", "\x01x\x81\x00")
	f.Fuzz(func(t *testing.T, before, after string) {
		if got := stopAt(before+after, len(before)); !strings.HasPrefix(got, before) {
			t.Errorf("got %q, want it to begin with %q", got, before)
		}
	})
}
