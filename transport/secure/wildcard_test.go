package secure

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"
)

// named returns a configuration whose certificate has the given names.
func named(t *testing.T, serverName string, names ...string) Config {
	files := issue(t, t.TempDir(), names[0], "a", "a")
	renew(t, files, func(c *x509.Certificate) { c.DNSNames = names })
	files.ServerName = serverName
	return Config{Certificates: files}
}

// A wildcard matches only itself, whichever side dials.
func TestCertificates_Wildcard(t *testing.T) {
	const own, wildcard = "billing.corp.test", "*.corp.test"
	inWorld(t, func(t *testing.T, w world) {
		member := w.secure(1, named(t, own, own))
		wantTalk(t, member, w.secure(2, named(t, "Billing.corp.test.", wildcard, own)))

		// The other service admits everybody, and dials the member by its name.
		other := named(t, anyName, wildcard)
		pair, err := tls.LoadX509KeyPair(other.Certificates.CertFile, other.Certificates.KeyFile)
		if err != nil {
			t.Fatal(err)
		}
		c := mutualConfigs(pair, member.credentials.server().ClientCAs)
		c.client.ServerName = own
		intruder := w.secure(3, Config{Certificates: &Certificates{Server: c.server, Client: c.client, ServerName: anyName}})
		wantRefused(t, member, intruder, "matches only itself")
		wantRefused(t, intruder, member, "certificate")

		wantTalk(t, w.secure(4, named(t, wildcard, wildcard)), w.secure(5, named(t, "*.Corp.test", wildcard)))
	})
}

// A node does not start with a certificate that has ServerName only by a wildcard, and names the value to set.
func TestNew_OwnWildcard(t *testing.T) {
	const own, wildcard = "billing.corp.test", "*.corp.test"
	load := func(name string) []tls.Certificate {
		files := named(t, own, name).Certificates
		pair, err := tls.LoadX509KeyPair(files.CertFile, files.KeyFile)
		if err != nil {
			t.Fatal(err)
		}
		return []tls.Certificate{pair}
	}
	given := func(server, client []tls.Certificate) Config {
		return Config{Certificates: &Certificates{
			Server:     &tls.Config{Certificates: server, ClientCAs: x509.NewCertPool()},
			Client:     &tls.Config{Certificates: client, RootCAs: x509.NewCertPool()},
			ServerName: own,
		}}
	}
	for name, c := range map[string]struct {
		config  Config
		refused bool
	}{
		"Files":          {named(t, own, "other.test", wildcard), true},
		"Server":         {given(load(wildcard), load(own)), true},
		"Client":         {given(load(own), load(wildcard)), true},
		"AlsoAnExactOne": {given(append(load(wildcard), load(own)...), load(own)), false},
		"AnyName":        {named(t, anyName, wildcard), false},
	} {
		_, err := newCredentials(c.config, addrOf(1))
		if (err != nil) != c.refused || c.refused && !strings.Contains(err.Error(), `set ServerName to "*.corp.test"`) {
			t.Errorf("%s: got %v, want a refusal that names the wildcard: %t", name, err, c.refused)
		}
	}
}
