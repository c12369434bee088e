//go:build integration

package cluster_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/transport"
)

// A capture records all traffic of a cluster, below the encryption.
type capture struct {
	mu      sync.Mutex
	bytes   bytes.Buffer
	packets []packet
	ends    map[int]transport.Transport // the latest of each node
}

type packet struct {
	data []byte
	to   string
}

func (c *capture) env(i int, e *env.Env) {
	listen := e.Listen
	e.Listen = func(bind, advertise string, log hclog.Logger) (transport.Transport, error) {
		end, err := listen(bind, advertise, log)
		if err != nil {
			return nil, err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.ends == nil {
			c.ends = map[int]transport.Transport{}
		}
		c.ends[i] = end
		return tapped{end.(transport.TLSCarrier), c}, nil
	}
}

func (c *capture) record(b []byte, to string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bytes.Write(b)
	if to != "" {
		c.packets = append(c.packets, packet{bytes.Clone(b), to})
	}
}

func (c *capture) contains(text string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return bytes.Contains(c.bytes.Bytes(), []byte(text))
}

// snapshot returns the packets so far, and the unsecured transport of node i.
func (c *capture) snapshot(i int) ([]packet, transport.Transport) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.packets, c.ends[i]
}

type tapped struct {
	transport.TLSCarrier
	capture *capture
}

func (t tapped) WriteTo(b []byte, addr string) error {
	t.capture.record(b, addr)
	return t.TLSCarrier.WriteTo(b, addr)
}

// Dial records both directions, so accepted connections need no tap.
func (t tapped) Dial(ctx context.Context, p transport.Proto, addr string) (net.Conn, error) {
	c, err := t.TLSCarrier.Dial(ctx, p, addr)
	if err != nil {
		return nil, err
	}
	return tappedConn{c, t.capture}, nil
}

type tappedConn struct {
	net.Conn
	capture *capture
}

func (c tappedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.capture.record(b[:n], "")
	return n, err
}

func (c tappedConn) Write(b []byte) (int, error) {
	c.capture.record(b, "")
	return c.Conn.Write(b)
}

// selfSigned returns a configuration that presents, and trusts, a new certificate for name.
func selfSigned(t *testing.T, name string) *tls.Config {
	t.Helper()
	public, key, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().AddDate(1, 0, 0)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		t.Fatal(err)
	}
	cert, _ := x509.ParseCertificate(der)
	roots := x509.NewCertPool()
	roots.AddCert(cert)
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
		RootCAs:      roots, ClientCAs: roots,
	}
}

// With a secret or with certificates, a capture shows no key, value, lock, tag or node name. The
// plaintext run shows that the capture would find them.
func TestCapture_NothingIsReadable(t *testing.T) {
	own := selfSigned(t, "billing.test")
	secret := node.GenerateSecret()
	for mode, configure := range map[string]func(*node.Config){
		"plaintext":    func(*node.Config) {},
		"secret":       func(c *node.Config) { c.Secret = secret },
		"certificates": func(c *node.Config) { c.TLS = &node.TLSConfig{Server: own, Client: own, ServerName: "billing.test"} },
	} {
		t.Run(mode, func(t *testing.T) {
			var wire capture
			o := &nodetest.Options{Env: wire.env, Config: func(_ int, c *node.Config) {
				c.Tags = map[string]string{"private-tag": "private-tag-value"}
				configure(c)
			}}
			harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
				for _, n := range c.Nodes() {
					if _, err := n.ShardAt(1).Put(t.Context(), "private-key", []byte("private-value"), nil); err != nil {
						t.Fatal(err)
					}
					if _, err := n.ShardAt(1).Lock(t.Context(), "private-lock/"+n.ID(), nil); err != nil {
						t.Fatal(err)
					}
				}
				for _, text := range []string{"private-key", "private-value", "private-lock", "private-tag-value", "node-1", c.Node(0).ID()} {
					if got, want := wire.contains(text), mode == "plaintext"; got != want {
						t.Errorf("%q is readable: got %v, want %v", text, got, want)
					}
				}
				if wire.contains(string(secret)) {
					t.Error("the secret is readable")
				}
			})
		})
	}
}

// Recorded gossip, sent again unchanged or altered, does not revive a dead member. Node 0 has
// restarted since the recording, so it cannot remember what it has received.
func TestReplay_DoesNotReviveMember(t *testing.T) {
	var wire capture
	harness.Run(t, 3, &nodetest.Options{Secret: node.GenerateSecret(), Env: wire.env}, func(t *testing.T, c *nodetest.Cluster) {
		dead := c.Node(2).ID()
		c.Kill(2)
		c.Await("node 1 notices", func() bool { return len(harness.Alive(c.Node(1))) == 2 })
		time.Sleep(time.Minute) // gossip about the death is over
		c.Kill(0)
		c.Restart(0)
		c.AwaitReady()

		refused := func() uint64 { return harness.Total(c, func(s node.Stats) uint64 { return s.PacketsRefused }) }
		want := refused()
		packets, sender := wire.snapshot(1)
		for k, p := range packets {
			altered := bytes.Clone(p.data)
			altered[k%len(altered)] ^= 1
			sender.WriteTo(p.data, p.to)
			sender.WriteTo(altered, p.to)
			if p.to != c.Addr(2) {
				want += 2
			}
			time.Sleep(2 * time.Millisecond)
			if alive := append(harness.Alive(c.Node(0)), harness.Alive(c.Node(1))...); strings.Contains(strings.Join(alive, " "), dead) {
				t.Fatalf("packet %d revived the dead member", k)
			}
		}
		if got := refused(); got != want || len(packets) < 100 {
			t.Errorf("refused %d packets in all after replaying %d, want %d", got, len(packets), want)
		}
	})
}
