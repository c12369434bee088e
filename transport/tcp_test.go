package transport_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.uber.org/goleak"

	"github.com/oarlock/oarlock/transport"
	"github.com/oarlock/oarlock/transport/transporttest"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

func listen(t *testing.T, c transport.Config) *transport.TCP {
	t.Helper()
	if c.Bind == "" {
		c.Bind = "127.0.0.1:0"
	}
	x, err := transport.Listen(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := x.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return x
}

// The socket transport passes the conformance suite.
func TestTCP_Conformance(t *testing.T) {
	transporttest.Run(t, func(t *testing.T) (a, b transport.Transport) {
		return listen(t, transport.Config{}), listen(t, transport.Config{})
	}, func(t *testing.T, addr string) (transport.Transport, error) {
		return transport.Listen(transport.Config{Bind: addr})
	})
}

// A logBuffer is a log that tests can read while it is written.
type logBuffer struct {
	mu sync.Mutex // guards b
	b  bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) count(s string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.b.String(), s)
}

// wantClosed expects the peer to close c, and to have sent nothing.
func wantClosed(t *testing.T, c net.Conn) {
	t.Helper()
	if err := c.SetReadDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	n, err := c.Read(make([]byte, 1))
	var timeout net.Error
	if netErr, ok := err.(net.Error); ok {
		timeout = netErr
	}
	if n > 0 || err == nil || timeout != nil && timeout.Timeout() {
		t.Fatalf("got %d bytes, %v, want the connection closed", n, err)
	}
}

// Connections with garbage, a wrong version or an unknown protocol are closed, with one log line
// for all of them. The next valid connection is unaffected.
//
// See https://github.com/hashicorp/memberlist/issues/362.
func TestTCP_AcceptGarbage(t *testing.T) {
	var log logBuffer
	x := listen(t, transport.Config{Logger: hclog.New(&hclog.LoggerOptions{Output: &log})})
	garbage := []string{"GET / HTTP/1.1\r\n\r\n", "oarL\x02\x01", "oarL\x01\x09", "\x16\x03\x01\x00\xa5\x01\x00", strings.Repeat("\x00", 4096)}
	for _, in := range garbage {
		c, err := net.Dial("tcp", x.Addr())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(c, in); err != nil {
			t.Fatal(err)
		}
		wantClosed(t, c)
		c.Close()
	}
	good, err := x.Dial(context.Background(), transport.RPC, x.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer good.Close()
	c, err := x.Accept(transport.RPC)
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
	if got, want := x.Stats().Refused, uint64(len(garbage)); got != want {
		t.Errorf("got %d refused connections, want %d", got, want)
	}
	if got := log.count("refused a connection"); got != 1 {
		t.Errorf("got %d log lines, want 1", got)
	}
}

// A client that sends nothing, or half a header, is disconnected after a timeout.
func TestTCP_AcceptSlowHeader(t *testing.T) {
	x := listen(t, transport.WithHeaderTimeout(50*time.Millisecond))
	for _, in := range []string{"", "oar"} {
		c, err := net.Dial("tcp", x.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := io.WriteString(c, in); err != nil {
			t.Fatal(err)
		}
		wantClosed(t, c)
	}
	if got := x.Stats().Refused; got != 2 {
		t.Errorf("got %d refused connections, want 2", got)
	}
}

// The number of silent clients is bounded. A client beyond the bound causes another to be
// disconnected immediately, long before its timeout.
func TestTCP_AcceptPendingIsBounded(t *testing.T) {
	x := listen(t, transport.WithHeaderTimeout(time.Hour))
	ended := make(chan struct{}, 300)
	var wg sync.WaitGroup
	for range 300 {
		c, err := net.Dial("tcp", x.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		wg.Go(func() { // stops when the listener closes the connection
			c.Read(make([]byte, 1))
			ended <- struct{}{}
		})
	}
	for range 300 - 256 {
		<-ended
	}
	if got, want := x.Stats().Refused, uint64(300-256); got != want {
		t.Errorf("got %d refused connections, want %d", got, want)
	}
	if err := x.Close(); err != nil { // closes the remaining connections
		t.Fatal(err)
	}
	wg.Wait()
}

// Addr returns the real port in place of port 0, and the host and port of Advertise if they are
// set.
func TestTCP_Addr(t *testing.T) {
	plain := listen(t, transport.Config{})
	_, port, err := net.SplitHostPort(plain.Addr())
	if err != nil || port == "0" {
		t.Fatalf("got %s, want a real port", plain.Addr())
	}
	named := listen(t, transport.Config{Bind: "127.0.0.1:0", Advertise: "localhost:0"})
	if host, port, _ := net.SplitHostPort(named.Addr()); host != "localhost" || port == "0" {
		t.Errorf("got %s, want localhost and a real port", named.Addr())
	}
	fixed := listen(t, transport.Config{Bind: "127.0.0.1:0", Advertise: "example.org:7400"})
	if got := fixed.Addr(); got != "example.org:7400" {
		t.Errorf("got %s, want what was advertised", got)
	}
}
