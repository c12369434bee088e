package secure

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/transport"
	"github.com/oarlock/oarlock/transport/rpc"
)

// issue writes a certificate for host, signed by the authority of one letter, and a CA file with
// the authorities of the trusted letters. They are valid for the first hour of a bubble.
func issue(t *testing.T, dir, host, signer string, trusted ...string) *Certificates {
	t.Helper()
	leaf, key := leafTemplate(), ed25519.NewKeyFromSeed(random(32))
	leaf.DNSNames = []string{host}
	if net.ParseIP(host) != nil {
		leaf.DNSNames, leaf.IPAddresses = nil, []net.IP{net.ParseIP(host)}
	}
	authority, _ := deriveAuthority(secret(signer))
	cert, err := authority.sign(leaf, key)
	if err != nil {
		t.Fatal(err)
	}
	der, _ := x509.MarshalPKCS8PrivateKey(key)
	var roots []byte
	for _, letter := range trusted {
		root, _ := deriveAuthority(secret(letter))
		roots = append(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.cert.Raw})...)
	}
	c := &Certificates{CertFile: filepath.Join(dir, "crt"), KeyFile: filepath.Join(dir, "key"), CAFile: filepath.Join(dir, "ca")}
	c.ServerName = anyName
	err = errors.Join(
		os.WriteFile(c.CertFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}), 0o600),
		os.WriteFile(c.KeyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600),
		os.WriteFile(c.CAFile, roots, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func wantRefused(t *testing.T, from, to peer, cause string) {
	t.Helper()
	if _, _, err := connect(t, from, to); !errors.Is(err, errAuthentication) || !strings.Contains(err.Error(), cause) {
		t.Errorf("%s dials %s: got %v, want errAuthentication with %q", from.Addr(), to.Addr(), err, cause)
	}
}

// Files are reloaded while the node runs, broken ones are ignored, and packets are sealed.
func TestCertificates_Reload(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		dirA, dirB := t.TempDir(), t.TempDir()
		files := issue(t, dirA, "10.0.0.1", "a", "a")
		a := w.secure(1, Config{Certificates: files})
		b := w.secure(2, Config{Certificates: issue(t, dirB, "10.0.0.2", "a", "a")})
		wantTalk(t, a, b)
		if packet := a.lastPacket(); strings.Contains(string(packet), "ping") {
			t.Errorf("the packet is readable: %q", packet)
		}

		os.WriteFile(files.KeyFile, []byte("half a key"), 0o600)
		time.Sleep(5 * reloadEvery)
		wantOneLine(t, a, "cannot reload certificates")
		wantTalk(t, a, b)

		issue(t, dirA, "10.0.0.1", "b", "a", "b")
		time.Sleep(2 * reloadEvery)
		wantRefused(t, b, a, "the peer's certificate is not trusted")
		wantRefused(t, a, b, "does not trust this node's certificate")
		issue(t, dirB, "10.0.0.2", "b", "b")
		time.Sleep(2 * reloadEvery)
		wantTalk(t, a, b)

		time.Sleep(time.Hour)
		wantRefused(t, a, b, "expired")
	})
}

// In TLS 1.3 the client's handshake succeeds before the server refuses its certificate. The call
// still counts as not sent.
func TestCertificates_RefusedCallIsNotSent(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		server := w.secure(1, Config{Certificates: issue(t, t.TempDir(), "10.0.0.1", "a", "a")})
		client := rpc.NewClient(w.secure(2, Config{Certificates: issue(t, t.TempDir(), "10.0.0.2", "b", "a")}), nil)
		defer client.Close()
		if _, err := client.Call(t.Context(), server.Addr(), 1, nil); !errors.Is(err, rpc.ErrNotSent) || !errors.Is(err, errAuthentication) {
			t.Errorf("got %v, want ErrNotSent and errAuthentication", err)
		}
	})
}

// A certificate of the right authority is not enough: it must name the dialled host, or ServerName.
func TestCertificates_Names(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		start := func(i int, host, serverName string) peer {
			c := issue(t, t.TempDir(), host, "a", "a")
			c.ServerName = serverName
			return w.secure(i, Config{Certificates: c})
		}
		wantRefused(t, start(1, "10.0.0.1", anyName), start(2, "10.0.0.7", anyName), "not 10.0.0.2")
		billing, search := start(3, "billing.test", "billing.test"), start(4, "search.test", "billing.test")
		wantTalk(t, billing, start(5, "billing.test", "billing.test"))
		wantRefused(t, billing, search, "not billing.test")
		wantRefused(t, search, billing, "does not trust this node's certificate")
	})
}

// With certificates and a secret, a peer needs both.
func TestCertificates_WithSecret(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		files := issue(t, t.TempDir(), "billing.test", "a", "a")
		files.ServerName = "billing.test"
		start := func(i int, c Config) peer {
			c.Certificates = files
			return w.secure(i, c)
		}
		member := start(1, withSecrets("s"))
		wantTalk(t, member, start(2, withSecrets("t", "s")))
		for _, other := range []peer{start(3, withSecrets("t")), start(4, Config{})} {
			wantRefused(t, other, member, "different secret")
			wantRefused(t, member, other, "different secret")
		}
		if n := len(member.accepts[transport.RPC]); n != 0 {
			t.Errorf("%d refused connections wait for Accept", n)
		}
	})
}

// A user's tls.Config verifies clients even if it does not ask to, also through GetConfigForClient.
func TestCertificates_Configs(t *testing.T) {
	load := func(t *testing.T, host, signer string) *tls.Config {
		files := issue(t, t.TempDir(), host, signer, "a")
		cert, _ := tls.LoadX509KeyPair(files.CertFile, files.KeyFile)
		ca, _ := os.ReadFile(files.CAFile)
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(ca)
		return &tls.Config{Certificates: []tls.Certificate{cert}, RootCAs: roots, ClientCAs: roots}
	}
	inWorld(t, func(t *testing.T, w world) {
		one, two, foreign := load(t, "10.0.0.1", "a"), load(t, "10.0.0.2", "a"), load(t, "10.0.0.3", "b")
		callback := &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return two, nil }}
		a := w.secure(1, Config{Certificates: &Certificates{Server: one, Client: one, ServerName: anyName}})
		b := w.secure(2, Config{Certificates: &Certificates{Server: callback, Client: two, ServerName: anyName}})
		stranger := w.secure(3, Config{Certificates: &Certificates{Server: foreign, Client: foreign, ServerName: anyName}})
		wantTalk(t, a, b)
		wantRefused(t, stranger, a, "does not trust")
		wantRefused(t, stranger, b, "does not trust")

		for want, change := range map[string]func(*Certificates){
			"Server.ClientCAs":   func(c *Certificates) { c.Server.ClientCAs = nil },
			"Client.RootCAs":     func(c *Certificates) { c.Client.RootCAs = nil },
			"InsecureSkipVerify": func(c *Certificates) { c.Client.InsecureSkipVerify = true },
			"Client a cert":      func(c *Certificates) { c.Client.Certificates = nil },
			"TLS 1.3":            func(c *Certificates) { c.Server.MaxVersion = tls.VersionTLS12 },
			"give ServerName":    func(c *Certificates) { c.ServerName = "" },
			"both":               func(c *Certificates) { c.Client = nil },
			"either":             func(c *Certificates) { c.CAFile = "ca" },
		} {
			c := &Certificates{Server: one.Clone(), Client: one.Clone(), ServerName: anyName}
			change(c)
			if err := c.Check(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error with %q", err, want)
			}
		}
	})
}
