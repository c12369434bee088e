package main

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"net"
	"sync/atomic"
	"time"
)

// credentials are a self-signed certificate for all processes and protocols, and its key.
type credentials struct{ Certificate, Key []byte }

func newCredentials() (c credentials, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return c, err
	}
	template := &x509.Certificate{NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0)}
	for i := range caller + 1 {
		template.DNSNames = append(template.DNSNames, nameOf(i))
	}
	if c.Certificate, err = x509.CreateCertificate(rand.Reader, template, template, key.Public(), key); err == nil {
		c.Key, err = x509.MarshalECPrivateKey(key)
	}
	return c, err
}

// config returns the TLS configuration of a process, which counts the caller's dials. A process
// sends its own name as the server name, so that the other side can tell which process dials.
func (c credentials) config(index int, dials *atomic.Int64) (*tls.Config, error) {
	certificate, err := x509.ParseCertificate(c.Certificate)
	if err != nil {
		return nil, err
	}
	key, err := x509.ParseECPrivateKey(c.Key)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(certificate)
	return &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{c.Certificate}, PrivateKey: key}},
		RootCAs:      roots, ClientCAs: roots, ClientAuth: tls.RequireAndVerifyClientCert,
		ServerName: nameOf(index), MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if hello.ServerName == nameOf(caller) {
				dials.Add(1)
			}
			return nil, nil
		},
	}, nil
}

// refuse stands in for a dead process until l is closed. It fails each handshake, and counts the
// caller's dials.
func refuse(l net.Listener, dials *atomic.Int64) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		_ = conn.SetDeadline(time.Now().Add(time.Second))
		hello, size := make([]byte, 4096), 0
		for err == nil && size < len(hello) && !bytes.Contains(hello, []byte(".test")) {
			var n int
			n, err = conn.Read(hello[size:])
			size += n
		}
		if bytes.Contains(hello, []byte(nameOf(caller))) {
			dials.Add(1)
		}
		conn.Close()
	}
}
