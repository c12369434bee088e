package secure

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"
)

// wildcardFor returns the wildcard by which alone cert is valid for name, or "". Such a certificate is no
// member's, because it usually belongs to another service of the same authority.
func wildcardFor(cert *x509.Certificate, name string) (wildcard string) {
	for _, has := range cert.DNSNames {
		alone := x509.Certificate{DNSNames: []string{has}}
		if alone.VerifyHostname(name) != nil {
			continue
		}
		if !strings.HasPrefix(has, "*") || strings.EqualFold(has, name) {
			return ""
		}
		wildcard = has
	}
	return wildcard
}

// checkWildcard refuses a certificate that is valid for name only by a wildcard.
func checkWildcard(cert *x509.Certificate, name string) error {
	if wildcard := wildcardFor(cert, name); wildcard != "" {
		return fmt.Errorf("the certificate has %q instead of %q, and a wildcard matches only itself", wildcard, name)
	}
	return nil
}

// checkOwnWildcard refuses a node's own certificates if they are valid for name only by a wildcard, because
// no peer would admit the node.
func checkOwnWildcard(own []tls.Certificate, name string) (err error) {
	for _, pair := range own {
		if len(pair.Certificate) == 0 {
			continue
		}
		leaf, parseErr := x509.ParseCertificate(pair.Certificate[0])
		if parseErr != nil || leaf.VerifyHostname(name) != nil {
			continue // Each handshake reports this.
		}
		err = checkWildcard(leaf, name)
		if err == nil {
			return nil
		}
		err = fmt.Errorf("%w: set ServerName to %q on all nodes, or use a certificate with the exact name", err, wildcardFor(leaf, name))
	}
	return err
}

// checkOwnWildcards applies checkOwnWildcard to both roles. Callbacks may supply other certificates.
func (c configs) checkOwnWildcards(name string) error {
	if c.server.GetCertificate == nil && c.server.GetConfigForClient == nil {
		if err := checkOwnWildcard(c.server.Certificates, name); err != nil {
			return err
		}
	}
	if c.client.GetClientCertificate != nil {
		return nil
	}
	return checkOwnWildcard(c.client.Certificates, name)
}
