//go:build integration

package cluster_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// selfSignedPEM returns a certificate for name and its key, as one PEM file.
func selfSignedPEM(t *testing.T, name string) []byte {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	key, _ := x509.MarshalPKCS8PrivateKey(private)
	return append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
}

// A refused renewal on one node degrades the verdict of another node, until the file is repaired.
func TestTLS_BadRenewalDegrades(t *testing.T) {
	harness.InBubble(t, func(t *testing.T) {
		dir, good := t.TempDir(), selfSignedPEM(t, "billing")
		file := func(i int) string { return filepath.Join(dir, fmt.Sprint(i)) }
		c := nodetest.New(t, 2, &nodetest.Options{NoReplicas: 1, Config: func(i int, c *node.Config) {
			os.WriteFile(file(i), good, 0o600)
			c.TLS = &node.TLSConfig{CertFile: file(i), KeyFile: file(i), CAFile: file(i), ServerName: "billing"}
		}})
		c.AwaitReady()
		renew := func(content []byte, want node.Verdict, text string) {
			os.WriteFile(file(0), content, 0o600)
			time.Sleep(5 * time.Second)
			if h, err := c.Node(1).Health(t.Context()); err != nil || h.Verdict != want || !strings.Contains(fmt.Sprint(h.Problems), text) {
				t.Errorf("got %s, %q, %v, want %s with %q", h.Verdict, h.Problems, err, want, text)
			}
		}
		renew(selfSignedPEM(t, "search"), node.VerdictDegraded, "node node-0: the changed certificate files are not used: "+file(0))
		renew(good, node.VerdictHealthy, "")
	})
}
