package membership

import (
	"bytes"
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"io"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/oarlock/oarlock/transport"
	"github.com/oarlock/oarlock/transport/memnet"
)

const testSecret = "the secret of this test"

// flipping sends each packet twice, the first time with the version bit of the encryption flipped.
type flipping struct{ *memnet.Endpoint }

func (f flipping) WriteTo(b []byte, addr string) error {
	altered := bytes.Clone(b)
	altered[recipientLen] ^= 1
	f.Endpoint.WriteTo(altered, addr)
	return f.Endpoint.WriteTo(b, addr)
}

// A flipped version bit makes memberlist's own decryption panic. Such packets are refused.
func TestKeyring_FlippedVersion(t *testing.T) {
	withCluster(t, func(t *testing.T, w *testCluster) {
		sites := w.startAll(2, func(c *Config) {
			c.Secret, c.Transport = []byte(testSecret), flipping{c.Transport.(*memnet.Endpoint)}
		})
		time.Sleep(10 * time.Second)
		if got := sites[0].Stats().Malformed; got == 0 || !converged(sites) {
			t.Errorf("refused %d packets, members %v; want some refused and both alive", got, states(sites[0]))
		}
	})
}

// rawTransport is the transport of release 0.1.0: it adds and strips the recipient, and leaves the
// encryption to memberlist.
type rawTransport struct {
	end     *memnet.Endpoint
	packets chan *memberlist.Packet
}

func (u rawTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IPv4(10, 0, 0, 2), 7400, nil
}

func (u rawTransport) WriteTo(b []byte, _ string) (time.Time, error) {
	return time.Now(), u.end.WriteTo(append(make([]byte, recipientLen), b...), addrOf(1))
}

func (u rawTransport) DialTimeout(string, time.Duration) (net.Conn, error) {
	c, err := u.end.Dial(context.Background(), transport.Gossip, addrOf(1))
	if err == nil {
		_, err = c.Write(make([]byte, recipientLen))
	}
	return c, err
}

func (u rawTransport) PacketCh() <-chan *memberlist.Packet { return u.packets }
func (u rawTransport) StreamCh() <-chan net.Conn           { return nil }
func (u rawTransport) Shutdown() error                     { return u.end.Close() }

// Release 0.1.0 encrypts with memberlist's keyring. Both directions of streams and packets still
// work.
func TestKeyring_SpeaksMemberlistsFormat(t *testing.T) {
	withCluster(t, func(t *testing.T, w *testCluster) {
		w.start(record(1, addrOf(1)), nil, func(c *Config) { c.Secret = []byte(testSecret) })
		end, err := w.net.Listen(addrOf(2))
		if err != nil {
			t.Fatal(err)
		}
		old := rawTransport{end, make(chan *memberlist.Packet, 100)}
		go func() { // stops when the endpoint is closed
			for p := range end.Packets() {
				old.packets <- &memberlist.Packet{Buf: p.Data[recipientLen:], From: gossipAddr(p.From), Timestamp: p.At}
			}
		}()
		conf := memberlist.DefaultLANConfig()
		conf.Name, conf.Transport, conf.LogOutput, conf.EnableCompression = testID(2), old, io.Discard, false
		conf.SecretKey, _ = hkdf.Key(sha256.New, []byte(testSecret), nil, "oarlock gossip encryption v1", 32)
		list, err := memberlist.Create(conf)
		if err != nil {
			t.Fatal(err)
		}
		defer list.Shutdown()
		if _, err := list.Join([]string{addrOf(1)}); err != nil || list.NumMembers() != 2 {
			t.Errorf("join: got %d members and %v, want 2", list.NumMembers(), err)
		}
		if _, err := list.Ping(testID(1), gossipAddr(addrOf(1))); err != nil {
			t.Errorf("ping: %v", err)
		}
	})
}

// Only what was sealed with the secret opens.
func FuzzKeyring(f *testing.F) {
	keys, err := newKeyring(Config{Secret: []byte(testSecret)})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(keys.sealPacket(nil, []byte(ping)))
	f.Add(keys.sealStream(nil, []byte(ping)))
	f.Fuzz(func(t *testing.T, b []byte) {
		if plain, err := keys.openPacket(b); err == nil && string(plain) != ping {
			t.Errorf("opened a forged packet: %q", plain)
		}
		if r, err := keys.openStream(bytes.NewReader(b)); err == nil {
			if plain, _ := io.ReadAll(r); string(plain) != ping {
				t.Errorf("opened a forged stream: %q", plain)
			}
		}
	})
}
