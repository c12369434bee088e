package secure

import (
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"
)

// maxChainBytes leaves room for the rest of a handshake.
const maxChainBytes = maxHandshakeBytes - 4<<10

// pemFiles are the contents of CertFile, KeyFile and CAFile at one time.
type pemFiles struct{ cert, key, ca pemFile }

func readPEMFiles(c *Certificates) (f pemFiles, err error) {
	f.cert, err = readPEM(c.CertFile)
	if err != nil {
		return f, err
	}
	f.key, err = readPEM(c.KeyFile)
	if err != nil {
		return f, err
	}
	f.ca, err = readPEM(c.CAFile)
	return f, err
}

// A keySet is the parsed form of pemFiles.
type keySet struct {
	files pemFiles
	pair  tls.Certificate
	chain []*x509.Certificate // begins with the leaf
	roots *x509.CertPool
}

func (f pemFiles) parse() (s *keySet, err error) {
	s = &keySet{files: f}
	s.pair, s.chain, err = keyPair(f.cert, f.key)
	if err != nil {
		return nil, err
	}
	s.roots, err = f.ca.authorities()
	if err != nil {
		return nil, err
	}
	return s, nil
}

// requirements are what peers are known to check in this node's certificate.
type requirements struct {
	name string // empty if unknown
	// exactName is the ServerName, which no wildcard matches. It is empty if any name will do.
	exactName string
	// trusted says that CAFile must accept the node's own certificate. That is usual, but a node
	// may also trust only the authorities of its peers.
	trusted bool
}

// check returns the reason why peers would refuse the certificate now, or nil.
func (s *keySet) check(r requirements) error {
	err := s.checkLimits()
	if err == nil {
		err = s.verify(r)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s.files.cert.path, err)
	}
	return nil
}

// checkLimits refuses a certificate that cannot be used in a handshake, although it may be valid.
func (s *keySet) checkLimits() error {
	size := 0
	for _, c := range s.chain {
		size += len(c.Raw)
	}
	if size > maxChainBytes {
		return fmt.Errorf("the chain has %d bytes, at most %d are allowed", size, maxChainBytes)
	}
	switch key := s.chain[0].PublicKey.(type) {
	case *rsa.PublicKey:
		if bits := key.N.BitLen(); bits < 1024 || bits > 8192 {
			return fmt.Errorf("crypto/tls does not support an RSA key of %d bits", bits)
		}
	case *ecdsa.PublicKey:
		if key.Params().BitSize < 256 {
			return fmt.Errorf("TLS 1.3 does not support the curve %s", key.Params().Name)
		}
	}
	return nil
}

func (s *keySet) verify(r requirements) error {
	leaf := s.chain[0]
	switch now := time.Now(); {
	case now.After(leaf.NotAfter):
		return fmt.Errorf("the certificate expired at %s", leaf.NotAfter.Format(time.RFC3339))
	case now.Before(leaf.NotBefore):
		return fmt.Errorf("the certificate is not valid before %s", leaf.NotBefore.Format(time.RFC3339))
	}
	o := x509.VerifyOptions{DNSName: r.name, Roots: s.roots, Intermediates: poolOf(s.chain[1:])}
	if !r.trusted {
		o.Roots = poolOf(s.chain[:1])
	}
	for _, role := range []struct {
		name  string
		usage x509.ExtKeyUsage
	}{{"server", x509.ExtKeyUsageServerAuth}, {"client", x509.ExtKeyUsageClientAuth}} {
		o.KeyUsages = []x509.ExtKeyUsage{role.usage}
		switch _, err := leaf.Verify(o); {
		case errors.As(err, new(x509.UnknownAuthorityError)):
			return fmt.Errorf("the chain leads to no authority in %s: %w", s.files.ca.path, err)
		case err != nil:
			return fmt.Errorf("the certificate is not valid for %s authentication: %w", role.name, err)
		}
	}
	return checkWildcard(leaf, r.exactName)
}
