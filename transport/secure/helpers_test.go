package secure

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.uber.org/goleak"

	"github.com/oarlock/oarlock/transport"
	"github.com/oarlock/oarlock/transport/memnet"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func secret(letter string) []byte { return []byte(strings.Repeat(letter, minSecret)) }

func withSecrets(current string, old ...string) Config {
	c := Config{Secret: secret(current)}
	for _, letter := range old {
		c.OldSecrets = append(c.OldSecrets, secret(letter))
	}
	return c
}

func addrOf(i int) string { return fmt.Sprintf("10.0.0.%d:7400", i) }

// A world is a network in virtual time.
type world struct {
	t *testing.T
	*memnet.Network
}

func inWorld(t *testing.T, f func(t *testing.T, w world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f(t, world{t, memnet.New(memnet.Options{Delay: time.Millisecond})})
	})
}

// plain opens a transport without security.
func (w world) plain(i int) *memnet.Endpoint {
	w.t.Helper()
	e, err := w.Listen(addrOf(i))
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { e.Close() })
	return e
}

// A peer is a Transport with its log and the packets that it has put on the wire.
type peer struct {
	*Transport
	*tap
}

func (w world) secure(i int, c Config) peer {
	w.t.Helper()
	tap := &tap{}
	c.Logger = hclog.New(&hclog.LoggerOptions{Output: &tap.out, Mutex: &tap.mu})
	s, err := New(tapped{w.plain(i), tap}, c)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { s.Close() })
	return peer{s, tap}
}

type tap struct {
	mu   sync.Mutex
	out  bytes.Buffer
	sent [][]byte
}

func (t *tap) logged() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.out.String()
}

func (t *tap) lastPacket() []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	return bytes.Clone(t.sent[len(t.sent)-1])
}

type tapped struct {
	*memnet.Endpoint
	tap *tap
}

func (t tapped) WriteTo(b []byte, addr string) error {
	t.tap.mu.Lock()
	t.tap.sent = append(t.tap.sent, bytes.Clone(b))
	t.tap.mu.Unlock()
	return t.Endpoint.WriteTo(b, addr)
}

// connect returns both ends of a connection that has carried a byte, or the error of Dial.
func connect(t *testing.T, from, to transport.Transport) (dialled, accepted net.Conn, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	dialled, err = from.Dial(ctx, transport.RPC, to.Addr())
	if err != nil {
		return nil, nil, err
	}
	accepted, err = transport.AcceptContext(ctx, to, transport.RPC)
	if err != nil {
		t.Fatalf("Dial succeeded, but Accept got %v", err)
	}
	dialled.Write([]byte("x"))
	if b, err := io.ReadAll(io.LimitReader(accepted, 1)); string(b) != "x" {
		t.Fatalf("read %q, %v", b, err)
	}
	return dialled, accepted, nil
}

// received returns the packets that arrive within a second.
func received(to transport.Transport) (packets []string) {
	time.Sleep(time.Second)
	for len(to.Packets()) > 0 {
		packets = append(packets, string((<-to.Packets()).Data))
	}
	return packets
}

func delivers(from, to transport.Transport) bool {
	from.WriteTo([]byte("ping"), to.Addr())
	got := received(to)
	return len(got) == 1 && got[0] == "ping"
}

// wantTalk checks that connections and packets get through in both directions.
func wantTalk(t *testing.T, a, b transport.Transport) {
	t.Helper()
	for _, pair := range [][2]transport.Transport{{a, b}, {b, a}} {
		if _, _, err := connect(t, pair[0], pair[1]); err != nil {
			t.Errorf("dial from %s: %v", pair[0].Addr(), err)
		}
		if !delivers(pair[0], pair[1]) {
			t.Errorf("a packet from %s was lost", pair[0].Addr())
		}
	}
}

func wantOneLine(t *testing.T, p peer, text string) {
	t.Helper()
	if got := p.logged(); strings.Count(got, "\n") != 1 || !strings.Contains(got, text) {
		t.Errorf("%s logged %q, want one line with %q", p.Addr(), got, text)
	}
}
