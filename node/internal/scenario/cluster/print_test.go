//go:build integration

package cluster_test

import (
	"bytes"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/transport/memnet"
	"github.com/oarlock/oarlock/transport/secure"
)

// A program that logs its Config does not log its secrets, in any of the usual encodings.
func TestConfig_PrintsNoSecret(t *testing.T) {
	current, old := node.GenerateSecret(), node.GenerateSecret()
	c := node.Config{Name: "node-7", Secret: bytes.Clone(current), OldSecrets: [][]byte{bytes.Clone(old)}}
	var text, json strings.Builder
	slog.New(slog.NewTextHandler(&text, nil)).Info("opening", "config", c)
	slog.New(slog.NewJSONHandler(&json, nil)).Info("opening", "config", &c)
	outputs := map[string]string{"slog text": text.String(), "slog JSON": json.String()}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q"} {
		outputs[verb] = fmt.Sprintf(verb, c)
		outputs[verb+" of a field"] = fmt.Sprintf(verb, struct{ Cluster node.Config }{c})
	}
	for name, got := range outputs {
		if !strings.Contains(got, c.Name) {
			t.Errorf("%s: got %s, want the other fields", name, got)
		}
		for _, s := range [][]byte{current, old} {
			goSyntax := strings.TrimPrefix(fmt.Sprintf("%#v", s), "[]byte")
			for _, form := range []string{string(s), fmt.Sprintf("%d", s), goSyntax, base64.StdEncoding.EncodeToString(s)} {
				if strings.Contains(got, form) {
					t.Errorf("%s shows a secret", name)
				}
			}
		}
	}
	if !bytes.Equal(c.Secret, current) || !bytes.Equal(c.OldSecrets[0], old) {
		t.Error("printing changed the secrets")
	}
}

// wantHidden prints v with each of the verbs, and with both handlers of slog.
func wantHidden(t *testing.T, secret []byte, verbs string, v any) {
	t.Helper()
	var out strings.Builder
	slog.New(slog.NewTextHandler(&out, nil)).Info("", "v", v)
	slog.New(slog.NewJSONHandler(&out, nil)).Info("", "v", v)
	secret = secret[:30]
	forms := []string{base64.StdEncoding.EncodeToString(secret)}
	for verb := range strings.FieldsSeq(verbs) {
		fmt.Fprintf(&out, verb, v)
		forms = append(forms, strings.Trim(strings.TrimPrefix(fmt.Sprintf(verb, secret), "[]byte"), `[]{}"`))
	}
	for _, form := range forms {
		if strings.Contains(out.String(), form) {
			t.Errorf("a %T shows a secret as %.20s", v, form)
		}
	}
}

// No type shows a secret or a private key. In an unexported field, fmt calls no methods, so a type
// that runs must not hold a secret where fmt finds it.
func TestTypes_PrintNoSecret(t *testing.T) {
	const forText = "%v %+v %#v %s %q %x %X"
	const all = forText + " %d %c %t %o"
	secret := node.GenerateSecret()
	old := [][]byte{secret}
	own := &tls.Config{
		Certificates: []tls.Certificate{{PrivateKey: ed25519.NewKeyFromSeed(secret[:32])}},
		RootCAs:      x509.NewCertPool(), ClientCAs: x509.NewCertPool(),
	}
	certificates, nodeTLS := secure.Certificates{Server: own, Client: own, ServerName: "*"}, node.TLSConfig{Server: own, Client: own}
	security := secure.Config{Secret: secret, OldSecrets: old, Certificates: &certificates}
	for _, v := range []any{security, &security, certificates, &certificates} {
		wantHidden(t, secret, all, v)
	}
	options := nodetest.Options{Secret: secret}
	for _, v := range []any{nodeTLS, &nodeTLS, node.Config{TLS: &nodeTLS}, options, &options} {
		wantHidden(t, secret, forText, v)
	}
	harness.InBubble(t, func(t *testing.T) {
		var values []any
		// Printing reads all fields, so it follows the cluster's cleanup, when nothing runs.
		t.Cleanup(func() {
			synctest.Wait()
			for _, v := range values {
				wantHidden(t, secret, all, v)
				wantHidden(t, secret, all, struct{ unexported any }{v})
			}
		})
		c := nodetest.New(t, 1, &options)
		c.AwaitReady()
		n := c.Node(0)
		plain, _ := memnet.New(memnet.Options{}).Listen(n.Addr())
		secured, err := secure.New(plain, security)
		if err != nil {
			t.Fatal(err)
		}
		members, err := membership.Open(membership.Config{Self: membership.Record{ID: n.ID(), Addr: n.Addr()}, Transport: secured})
		if err != nil {
			t.Fatal(err)
		}
		members.Close()
		secured.Close()
		c.Close(0)
		time.Sleep(15 * time.Second)
		values = []any{n, n.Shard("k"), secured, members, c}
	})
}
