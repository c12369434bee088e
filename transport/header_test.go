package transport

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"
)

// A header that is accepted is a TLS record, or exactly what a dialler writes.
func FuzzParseHeader(f *testing.F) {
	f.Add([]byte("oarL\x01\x02"))
	f.Add([]byte("\x16\x03\x01\x00\xa5\x01"))
	f.Fuzz(func(t *testing.T, b []byte) {
		var h [headerSize]byte
		copy(h[:], b)
		p, err := parseHeader(h)
		if err == nil && !bytes.Equal(h[:], appendHeader(nil, p)) && (p != TLS || h[0] != 0x16) {
			t.Errorf("%q was taken for protocol %v", h, p)
		}
	})
}

// Beyond the limit, incoming connections are closed, until there is room again.
func TestTCP_MaxConnections(t *testing.T) {
	server, err := Listen(Config{Bind: "127.0.0.1:0", maxConnections: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	dial := func() net.Conn {
		c, err := net.Dial("tcp", server.Addr())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		c.SetDeadline(time.Now().Add(20 * time.Second))
		return c
	}
	for range 2 {
		dial().Write(appendHeader(nil, RPC))
		accepted, err := server.Accept(RPC)
		if err != nil {
			t.Fatal(err)
		}
		before := server.Stats().Refused
		if _, err := dial().Read(make([]byte, 1)); err != io.EOF || server.Stats().Refused != before+1 {
			t.Errorf("one connection too many: got %v and %+v, want io.EOF and one more refusal", err, server.Stats())
		}
		accepted.Close()
	}
}
