package secure

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"time"
)

// These strings are part of the wire format: nodes that disagree on one cannot connect.
const (
	hkdfSalt       = "oarlock secret v1"
	authorityLabel = "certificate authority"
	proofLabel     = "proof of the secret"
	authorityName  = "oarlock authority"
	processName    = "oarlock process"
	memberName     = "member.oarlock.invalid"
)

// verificationDate replaces the wall clock when derived certificates are issued and verified.
func verificationDate() time.Time { return time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC) }

// deriveKey derives the 32-byte key for one purpose from a secret.
func deriveKey(secret []byte, label string) ([]byte, error) {
	return hkdf.Key(sha256.New, secret, []byte(hkdfSalt), label, 32)
}

// derivedConfigs returns TLS configurations that admit exactly the holders of one of the secrets.
//
// The process presents a leaf that its own intermediate key has signed, and one certificate of that
// intermediate key from each secret's authority. Ordinary path building then finds a chain to any
// authority that the peer trusts, so the two sides need not negotiate a secret.
func derivedConfigs(secrets [][]byte) (configs, error) {
	leafKey := ed25519.NewKeyFromSeed(random(ed25519.SeedSize))
	process := issuer{authorityTemplate(processName), ed25519.NewKeyFromSeed(random(ed25519.SeedSize))}
	leaf, err := process.sign(leafTemplate(), leafKey)
	if err != nil {
		return configs{}, err
	}
	chain := tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: leafKey, Leaf: leaf}
	roots := x509.NewCertPool()
	for _, secret := range secrets {
		authority, err := deriveAuthority(secret)
		if err != nil {
			return configs{}, err
		}
		cross, err := authority.sign(process.cert, process.key)
		if err != nil {
			return configs{}, err
		}
		roots.AddCert(authority.cert)
		chain.Certificate = append(chain.Certificate, cross.Raw)
	}
	c := mutualConfigs(chain, roots)
	c.server.Time, c.client.Time = verificationDate, verificationDate
	c.client.ServerName = memberName
	return c.harden(""), nil
}

// An issuer signs certificates.
type issuer struct {
	cert *x509.Certificate
	key  ed25519.PrivateKey
}

func deriveAuthority(secret []byte) (issuer, error) {
	seed, err := deriveKey(secret, authorityLabel)
	if err != nil {
		return issuer{}, fmt.Errorf("derive the certificate authority: %w", err)
	}
	authority := issuer{authorityTemplate(authorityName), ed25519.NewKeyFromSeed(seed)}
	authority.cert, err = authority.sign(authority.cert, authority.key)
	return authority, err
}

// sign issues a certificate for the public half of key.
func (i issuer) sign(template *x509.Certificate, key ed25519.PrivateKey) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, i.cert, key.Public(), i.key)
	if err != nil {
		return nil, fmt.Errorf("issue a certificate: %w", err)
	}
	return x509.ParseCertificate(der)
}

func template(name string) *x509.Certificate {
	return &x509.Certificate{
		Subject:               pkix.Name{CommonName: name},
		NotBefore:             verificationDate().Add(-time.Hour),
		NotAfter:              verificationDate().Add(time.Hour),
		BasicConstraintsValid: true,
	}
}

func authorityTemplate(name string) *x509.Certificate {
	c := template(name)
	c.IsCA, c.KeyUsage = true, x509.KeyUsageCertSign
	return c
}

func leafTemplate() *x509.Certificate {
	c := template(memberName)
	c.DNSNames = []string{memberName}
	c.KeyUsage = x509.KeyUsageDigitalSignature
	c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	return c
}
