package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"

	"github.com/oarlock/oarlock/bench/internal/harness"
)

// etcdWithTLS is etcd with mutual TLS between the members and for clients.
func etcdWithTLS() harness.System {
	s := etcd()
	s.Name, s.Optional = "etcd-tls", true
	s.Settings = append(s.Settings, "mutual TLS 1.3 for peers and clients; HTTP has a port of its own, so gRPC is served directly")
	s.Open = func(_ context.Context, m harness.Member) (harness.Server, error) {
		certificates, err := writeCertificates(filepath.Join(m.Dir, "tls"))
		if err != nil {
			return nil, err
		}
		return openEtcd(m, certificates)
	}
	return s
}

// writeCertificates writes an authority, a certificate for loopback and its key. The key is fixed, so
// that each member trusts the certificates that the others have written for themselves.
func writeCertificates(dir string) (*transport.TLSInfo, error) {
	scalar := sha256.Sum256([]byte("a public key, for benchmarks on loopback"))
	key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), scalar[:])
	if err != nil {
		return nil, err
	}
	authority := &x509.Certificate{
		Subject: pkix.Name{CommonName: "bench authority"}, NotAfter: time.Now().AddDate(1, 0, 0),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	member := &x509.Certificate{
		Subject: pkix.Name{CommonName: "bench member"}, NotAfter: authority.NotAfter,
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	authorityDER, errAuthority := x509.CreateCertificate(rand.Reader, authority, authority, key.Public(), key)
	memberDER, errMember := x509.CreateCertificate(rand.Reader, member, authority, key.Public(), key)
	keyDER, errKey := x509.MarshalPKCS8PrivateKey(key)
	info := &transport.TLSInfo{
		CertFile: filepath.Join(dir, "crt"), KeyFile: filepath.Join(dir, "key"), TrustedCAFile: filepath.Join(dir, "ca"),
		ClientCertAuth: true, MinVersion: tls.VersionTLS13,
	}
	write := func(path, kind string, der []byte) error {
		return os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600)
	}
	return info, errors.Join(errAuthority, errMember, errKey, os.MkdirAll(dir, 0o700),
		write(info.TrustedCAFile, "CERTIFICATE", authorityDER),
		write(info.CertFile, "CERTIFICATE", memberDER),
		write(info.KeyFile, "PRIVATE KEY", keyDER))
}
