package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/transport/internal/limit"
)

// A brokenListener returns errors, then one connection, and then blocks until it is closed.
type brokenListener struct {
	errors int
	tries  atomic.Int64
	good   net.Conn
	done   chan struct{}
}

func (l *brokenListener) Accept() (net.Conn, error) {
	switch n := int(l.tries.Add(1)); {
	case n <= l.errors:
		return nil, &net.OpError{Op: "accept", Err: syscall.EMFILE}
	case n == l.errors+1:
		return l.good, nil
	}
	<-l.done
	return nil, net.ErrClosed
}

func (l *brokenListener) Close() error   { close(l.done); return nil }
func (l *brokenListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 7400} }

// While no file descriptor is free, the listener retries with backoff, and neither stops nor spins.
// It serves the first connection that it gets afterwards.
func TestTCP_Accept_GoesOnAfterErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := Config{Bind: "127.0.0.1:0"}.withDefaults()
		if err != nil {
			t.Fatal(err)
		}
		ours, theirs := net.Pipe()
		l := &brokenListener{errors: 20, good: theirs, done: make(chan struct{})}
		x := newTCP(c, l)
		start := time.Now()
		x.wg.Go(x.acceptLoop) // stops when x is closed; Close waits for it
		if _, err := ours.Write(appendHeader(nil, Gossip)); err != nil {
			t.Fatal(err)
		}
		if _, err := x.Accept(Gossip); err != nil {
			t.Fatal(err)
		}
		if got, want := x.Stats().AcceptErrors, uint64(20); got != want {
			t.Errorf("got %d errors counted, want %d", got, want)
		}
		// The delays are 5, 10, 20 … 640 ms, and then one second twelve times.
		if got, want := time.Since(start), 1275*time.Millisecond+12*time.Second; got != want {
			t.Errorf("20 errors took %v, want %v", got, want)
		}
		if err := x.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// The header deadline is cleared once the header arrives, so the connection may stay silent
// afterwards.
func TestTCP_Accept_HeaderDeadlineIsLifted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := Config{Bind: "127.0.0.1:0"}.withDefaults()
		if err != nil {
			t.Fatal(err)
		}
		ours, theirs := net.Pipe()
		x := newTCP(c, &brokenListener{good: theirs, done: make(chan struct{})})
		x.wg.Go(x.acceptLoop) // stops when x is closed; Close waits for it
		if _, err := ours.Write(appendHeader(nil, RPC)); err != nil {
			t.Fatal(err)
		}
		got, err := x.Accept(RPC)
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Hour, func() { ours.Write([]byte("x")) })
		if _, err := got.Read(make([]byte, 1)); err != nil {
			t.Errorf("an hour later: got %v", err)
		}
		if err := x.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// A pipeListener accepts what is sent to it, until it is closed.
type pipeListener struct {
	conns chan net.Conn
	done  chan struct{}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error   { close(l.done); return nil }
func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 7400} }

// No number of silent connections keeps out one that sends data. The oldest silent connection is
// closed to make room.
func TestTCP_Accept_BesideSilentOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := Config{Bind: "127.0.0.1:0", headerTimeout: time.Hour}.withDefaults()
		if err != nil {
			t.Fatal(err)
		}
		l := &pipeListener{conns: make(chan net.Conn), done: make(chan struct{})}
		x := newTCP(c, l)
		x.wg.Go(x.acceptLoop) // stops when x is closed; Close waits for it
		connect := func() net.Conn {
			ours, theirs := net.Pipe()
			l.conns <- theirs
			return ours
		}
		var silent []net.Conn
		for range limit.MaxPending {
			silent = append(silent, connect())
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		speaks := connect()
		if _, err := speaks.Write(appendHeader(nil, Raft)); err != nil {
			t.Errorf("write to a full listener: %v", err)
		}
		if _, err := x.AcceptContext(ctx, Raft); err != nil {
			t.Errorf("accept beside %d silent connections: %v", limit.MaxPending, err)
		}
		synctest.Wait()
		for i, s := range silent[:2] {
			_ = s.SetReadDeadline(time.Now().Add(time.Second))
			if _, err := s.Read(make([]byte, 1)); errors.Is(err, io.EOF) != (i == 0) {
				t.Errorf("silent connection %d: got %v, want only the oldest closed", i, err)
			}
		}
		if got := x.Stats().Refused; got != 1 {
			t.Errorf("got %d refused connections, want 1", got)
		}
		if err := x.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// Close does not wait for the listener's backoff.
func TestTCP_Close_DuringRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := Config{Bind: "127.0.0.1:0"}.withDefaults()
		if err != nil {
			t.Fatal(err)
		}
		l := &brokenListener{errors: 1 << 30, done: make(chan struct{})}
		x := newTCP(c, l)
		x.wg.Go(x.acceptLoop) // stops when x is closed; Close waits for it
		time.Sleep(10 * time.Second)
		start := time.Now()
		if err := x.Close(); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took != 0 {
			t.Errorf("close took %v, want no wait", took)
		}
	})
}

// All problems of a Config are reported together, each with its field.
func TestConfig_WithDefaults_AllFaults(t *testing.T) {
	_, err := Listen(Config{Bind: "nowhere", Advertise: "host:http"})
	if !errors.Is(err, ErrInvalid) {
		t.Fatalf("got %v, want ErrInvalid", err)
	}
	for _, field := range []string{"Bind", "Advertise"} {
		if !strings.Contains(err.Error(), field) {
			t.Errorf("%q does not name %s", err, field)
		}
	}
}

// Listen fails if another process uses the requested port for UDP only, and releases the TCP port.
func TestListen_UDPPortTaken(t *testing.T) {
	var err error
	for range 20 { // other programs may take the TCP port in the meantime, but not in every attempt
		err = listenWithUDPTaken(t)
		if err == nil {
			return
		}
	}
	t.Fatalf("the TCP port is still taken, each time: %v", err)
}

// listenWithUDPTaken checks that Listen fails on a port that is taken for UDP, and then listens on
// that port for TCP only.
func listenWithUDPTaken(t *testing.T) error {
	u, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	addr := u.LocalAddr().String()
	if _, err := Listen(Config{Bind: addr}); !errors.Is(err, syscall.EADDRINUSE) {
		t.Fatalf("got %v, want EADDRINUSE", err)
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	return l.Close()
}
