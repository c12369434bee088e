package secure

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/transport"
	"github.com/oarlock/oarlock/transport/internal/limit"
	"github.com/oarlock/oarlock/transport/transporttest"
)

// On real sockets, the secured transport keeps the contract of all transports.
func TestTransport_Conformance(t *testing.T) {
	listen := func(t *testing.T, addr string) (transport.Transport, error) {
		inner, err := transport.Listen(transport.Config{Bind: addr})
		if err != nil {
			return nil, err
		}
		return New(inner, withSecrets("a"))
	}
	transporttest.Run(t, func(t *testing.T) (transport.Transport, transport.Transport) {
		a, errA := listen(t, "127.0.0.1:0")
		b, errB := listen(t, "127.0.0.1:0")
		if err := errors.Join(errA, errB); err != nil {
			t.Fatal(err)
		}
		return a, b
	}, listen)
}

// Two nodes talk exactly if they have a secret in common, whichever of them is current.
func TestTransport_CommonSecret(t *testing.T) {
	padded := Config{Secret: []byte("\uFEFF " + string(secret("a")) + "\r\n")}
	for name, pair := range map[string][2]Config{
		"same":       {withSecrets("a"), withSecrets("a")},
		"whitespace": {withSecrets("a"), padded},
		"old":        {withSecrets("a"), withSecrets("b", "a")},
		"new":        {withSecrets("b"), withSecrets("b", "a")},
		"both old":   {withSecrets("b", "a"), withSecrets("c", "d", "a")},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w world) { wantTalk(t, w.secure(1, pair[0]), w.secure(2, pair[1])) })
		})
	}
}

// A wrong secret fails the dial, even where plaintext is allowed. Each side counts every attempt and
// logs the cause once.
func TestTransport_WrongSecret(t *testing.T) {
	for _, allowPlaintext := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w world) {
			a := w.secure(1, Config{Secret: secret("a"), AllowPlaintext: allowPlaintext})
			b := w.secure(2, Config{Secret: secret("b"), AllowPlaintext: allowPlaintext})
			for range 5 {
				if _, _, err := connect(t, a, b); !errors.Is(err, errAuthentication) {
					t.Fatalf("got %v, want errAuthentication", err)
				}
			}
			if delivers(a, b) {
				t.Error("a packet got through")
			}
			for _, p := range []peer{a, b} {
				wantOneLine(t, p, "different secret")
				if got := p.Stats().FailedHandshakes; got != 6 {
					t.Errorf("%s counted %d failed handshakes, want 6", p.Addr(), got)
				}
			}
		})
	}
}

// The acceptor verifies clients that do not verify it, and Accept never sees a refused one.
func TestTransport_RefusesClients(t *testing.T) {
	own, _ := derivedConfigs([][]byte{secret("a")})
	foreign, _ := derivedConfigs([][]byte{secret("b")})
	ownCert, foreignCert := own.server.Certificates[0], foreign.server.Certificates[0]
	borrowed := foreignCert // a foreign leaf in front of a genuine chain, which any client can fetch
	borrowed.Certificate = append([][]byte{foreignCert.Certificate[0]}, ownCert.Certificate...)
	for name, c := range map[string]struct {
		change func(*tls.Config)
		cause  string
	}{
		"no certificate":      {func(c *tls.Config) { c.Certificates = nil }, "didn't provide a certificate"},
		"foreign certificate": {func(c *tls.Config) { c.Certificates[0] = foreignCert }, "different secret"},
		"borrowed chain":      {func(c *tls.Config) { c.Certificates[0] = borrowed }, "different secret"},
		"wrong key":           {func(c *tls.Config) { c.Certificates[0].PrivateKey = foreignCert.PrivateKey }, "invalid signature"},
		"TLS 1.2":             {func(c *tls.Config) { c.MaxVersion = tls.VersionTLS12 }, "unsupported versions"},
		"another protocol":    {func(c *tls.Config) { c.NextProtos = nil }, "not an oarlock node"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w world) {
				server := w.secure(1, withSecrets("a"))
				raw, err := w.plain(2).Dial(t.Context(), transport.TLS, server.Addr())
				if err != nil {
					t.Fatal(err)
				}
				config := &tls.Config{InsecureSkipVerify: true, NextProtos: []string{alpn}, Certificates: []tls.Certificate{ownCert}}
				c.change(config)
				client := tls.Client(raw, config)
				transport.WriteFrame(client, hello{proto: transport.RPC}.encode(), maxHello)
				if _, err := readHello(client); err == nil {
					t.Error("the hello was answered")
				}
				time.Sleep(time.Second)
				if n := len(server.accepts[transport.RPC]); n != 0 {
					t.Errorf("%d connections wait for Accept", n)
				}
				wantOneLine(t, server, c.cause)
			})
		})
	}
}

// Derived certificates are valid at any date. The clock of a bubble starts in the year 2000.
func TestTransport_IgnoresWallClock(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		early := w.secure(1, withSecrets("a"))
		time.Sleep(200 * 365 * 24 * time.Hour)
		wantTalk(t, early, w.secure(2, withSecrets("a")))
	})
}

// Each step of a migration talks to the step before it. The last step refuses plaintext.
func TestTransport_Migration(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		plain, strict := w.plain(1), w.secure(3, withSecrets("a"))
		mixed := w.secure(2, Config{Secret: secret("a"), AllowPlaintext: true})
		wantTalk(t, plain, mixed)
		wantTalk(t, mixed, strict)
		if got := mixed.logged() + strict.logged(); got != "" || mixed.Stats().FailedHandshakes != 0 {
			t.Errorf("logged %q and counted %+v, want nothing", got, mixed.Stats())
		}

		if _, _, err := connect(t, strict, plain); !errors.Is(err, errAuthentication) || !strings.Contains(err.Error(), "no secret") {
			t.Errorf("strict dials plain: got %v", err)
		}
		c, err := plain.Dial(t.Context(), transport.RPC, strict.Addr())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("plain dials strict: got %v, want io.EOF", err)
		}
		if delivers(plain, strict) || delivers(strict, plain) {
			t.Error("a packet passed between the first and the last step")
		}

		plain.Close() // the peer that mixed knows as plaintext returns with a secret
		wantTalk(t, mixed, w.secure(1, withSecrets("a")))
	})
}

// Silent and endless handshakes are bounded in number, time and bytes, and do not keep members out.
func TestTransport_HandshakeLimits(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		server, stranger := w.secure(1, withSecrets("a")), w.plain(9)
		const extra = 10
		for range limit.MaxPending + extra {
			if _, err := stranger.Dial(t.Context(), transport.TLS, server.Addr()); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		if got := server.Stats().Refused; got != extra {
			t.Errorf("refused %d silent connections at once, want %d", got, extra)
		}
		wantTalk(t, w.secure(2, withSecrets("a")), server)
		time.Sleep(handshakeTimeout)
		if got := server.Stats().Refused; got != limit.MaxPending+extra {
			t.Errorf("refused %d silent connections after the timeout, want all", got)
		}

		raw, _ := stranger.Dial(t.Context(), transport.TLS, server.Addr())
		long := tls.Certificate{PrivateKey: server.credentials.server().Certificates[0].PrivateKey}
		long.Certificate = [][]byte{make([]byte, 2*maxHandshakeBytes)}
		tls.Client(raw, &tls.Config{
			InsecureSkipVerify: true, NextProtos: []string{alpn},
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &long, nil },
		}).Handshake()
		time.Sleep(time.Second)
		if got := server.logged(); !strings.Contains(got, errHandshakeTooLarge.Error()) {
			t.Errorf("logged %q, want a line about the size", got)
		}
	})
}

// A dial to a peer that never answers ends with its context.
func TestTransport_DialEndsWithContext(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		w.plain(2).CarryTLS()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		a := w.secure(1, Config{Secret: secret("a"), AllowPlaintext: true})
		if _, err := a.Dial(ctx, transport.RPC, addrOf(2)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want context.DeadlineExceeded", err)
		}
	})
}

// WriteSteadily outlasts a reader that needs longer than the stall limit for one TLS record. It gives
// up on a reader that has stopped, and Close then returns at once.
func TestConn_SlowAndStuckReader(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		dialled, accepted, err := connect(t, w.secure(1, withSecrets("a")), w.secure(2, withSecrets("a")))
		if err != nil {
			t.Fatal(err)
		}
		stop, stopped := make(chan struct{}), make(chan struct{})
		go func() { // stops when stop is closed
			defer close(stopped)
			for {
				select {
				case <-stop:
					return
				case <-time.After(500 * time.Millisecond):
					accepted.(*conn).socket.Read(make([]byte, 1<<10))
				}
			}
		}()
		if err := transport.WriteSteadily(dialled, make([]byte, 512<<10), time.Second); err != nil {
			t.Errorf("slow reader: %v", err)
		}
		close(stop)
		<-stopped
		if err := transport.WriteSteadily(dialled, make([]byte, 512<<10), time.Second); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("stuck reader: got %v, want os.ErrDeadlineExceeded", err)
		}
		began := time.Now()
		dialled.Close()
		if time.Since(began) != 0 {
			t.Errorf("Close blocked for %v", time.Since(began))
		}
	})
}

// A hello survives a round trip.
func FuzzParseHello(f *testing.F) {
	f.Add(hello{transport.RPC, identity{addr: addrOf(1)}, make([][32]byte, 2)}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if h, err := parseHello(b); err == nil && !strings.HasPrefix(string(b), string(h.encode())) {
			t.Errorf("%q was parsed as %+v", b, h)
		}
	})
}
