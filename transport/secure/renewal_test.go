package secure

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"strings"
	"testing"
	"time"
)

// renew replaces the certificate in files with a changed one for the same key.
func renew(t *testing.T, files *Certificates, change func(*x509.Certificate)) {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(files.CertFile, files.KeyFile)
	if err != nil {
		t.Fatal(err)
	}
	change(pair.Leaf)
	authority, _ := deriveAuthority(secret("a"))
	der, err := x509.CreateCertificate(nil, pair.Leaf, authority.cert, pair.Leaf.PublicKey, authority.key)
	if err != nil {
		t.Fatal(err)
	}
	os.WriteFile(files.CertFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600)
}

func wantCertificateError(t *testing.T, p peer, want string) {
	t.Helper()
	time.Sleep(2 * reloadEvery)
	if err := p.CertificateError(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("got the certificate error %v, want %q", err, want)
	}
}

// A renewal that peers would refuse is reported and not used. A good renewal ends the report.
func TestCertificates_BadRenewal(t *testing.T) {
	type leaf = x509.Certificate
	for name, c := range map[string]struct {
		serverName, ca, want string
		change               func(*leaf)
	}{
		"Expired":         {change: func(c *leaf) { c.NotAfter = time.Now().Add(-time.Minute) }, want: "expired at"},
		"NotYetValid":     {change: func(c *leaf) { c.NotBefore = time.Now().Add(time.Hour) }, want: "not valid before"},
		"OtherAddress":    {change: func(c *leaf) { c.IPAddresses[0][3] = 9 }, want: "not 10.0.0.1"},
		"OtherName":       {serverName: "billing.test", change: func(c *leaf) { c.DNSNames[0] = "x.test" }, want: "not billing.test"},
		"Wildcard":        {serverName: "billing.test", change: func(c *leaf) { c.DNSNames[0] = "*.test" }, want: "matches only itself"},
		"ServersOnly":     {change: func(c *leaf) { c.ExtKeyUsage = c.ExtKeyUsage[:1] }, want: "client authentication"},
		"ClientsOnly":     {change: func(c *leaf) { c.ExtKeyUsage = c.ExtKeyUsage[1:] }, want: "server authentication"},
		"TooLarge":        {change: func(c *leaf) { c.DNSNames = strings.Fields(strings.Repeat("a.test ", 9000)) }, want: "bytes"},
		"OtherAuthority":  {ca: authorityPEM("b"), want: "unknown authority"},
		"HalfAnAuthority": {ca: authorityPEM("a") + authorityPEM("b")[:99], want: "incomplete or damaged"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w world) {
				good := func(dir, host string) *Certificates {
					files := issue(t, dir, cmp.Or(c.serverName, host), "a", "a")
					files.ServerName = cmp.Or(c.serverName, anyName)
					return files
				}
				dir := t.TempDir()
				files := good(dir, "10.0.0.1")
				a, b := w.secure(1, Config{Certificates: files}), w.secure(2, Config{Certificates: good(t.TempDir(), "10.0.0.2")})
				if c.change != nil {
					renew(t, files, c.change)
				} else {
					os.WriteFile(files.CAFile, []byte(c.ca), 0o600)
				}
				wantCertificateError(t, a, c.want)
				wantOneLine(t, a, "keeping the previous ones")
				wantTalk(t, a, b)
				good(dir, "10.0.0.1")
				wantCertificateError(t, a, "")
			})
		})
	}
}

// An early renewal is used once it is valid, and its expiry is reported.
func TestCertificates_FollowTheClock(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		files := issue(t, t.TempDir(), "10.0.0.1", "a", "a")
		a := w.secure(1, Config{Certificates: files})
		renew(t, files, func(c *x509.Certificate) {
			c.NotBefore, c.NotAfter = time.Now().Add(time.Minute), time.Now().Add(2*time.Minute)
		})
		for _, want := range []string{"not valid before", "", "in use: " + files.CertFile} {
			wantCertificateError(t, a, want)
			time.Sleep(time.Minute)
		}
	})
}

// A node need not trust its own authority, neither at the start nor for a renewal.
func TestCertificates_SeparateAuthorities(t *testing.T) {
	inWorld(t, func(t *testing.T, w world) {
		dir := t.TempDir()
		a := w.secure(1, Config{Certificates: issue(t, dir, "10.0.0.1", "a", "b")})
		b := w.secure(2, Config{Certificates: issue(t, t.TempDir(), "10.0.0.2", "b", "c")})
		issue(t, dir, "10.0.0.1", "c", "b")
		wantCertificateError(t, a, "")
		wantTalk(t, a, b)
	})
}

// Settings that a tls.Config has for other uses do not break connections or packets.
func TestCertificates_ForeignSettings(t *testing.T) {
	for name, change := range map[string]func(*tls.Config){
		"Renegotiation": func(c *tls.Config) { c.Renegotiation = tls.RenegotiateFreelyAsClient },
		"ECH":           func(c *tls.Config) { c.EncryptedClientHelloConfigList = []byte{0, 0} },
		"HTTP": func(c *tls.Config) {
			c.NextProtos, c.ClientSessionCache = []string{"h2"}, tls.NewLRUClientSessionCache(1)
		},
		"TLS12": func(c *tls.Config) {
			c.MinVersion, c.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_RSA_WITH_AES_128_CBC_SHA}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w world) {
				files := issue(t, t.TempDir(), "billing.test", "a", "a")
				pair, _ := ReadKeyPair(files.CertFile, files.KeyFile)
				roots, _ := ReadAuthorities(files.CAFile)
				own := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots, ClientCAs: roots}
				change(own)
				c := Config{Certificates: &Certificates{Server: own, Client: own, ServerName: "billing.test"}}
				wantTalk(t, w.secure(1, c), w.secure(2, c))
			})
		})
	}
}
