package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"net"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/bench/internal/cert"
)

// tlsConfig returns the TLS configuration of a process, which counts the caller's dials. A process
// sends its own name as the server name, so that the other side can tell which process dials.
func tlsConfig(index int, dials *atomic.Int64) (*tls.Config, error) {
	certPEM, keyPEM, err := cert.New("*.test")
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(pair.Leaf)
	return &tls.Config{
		Certificates: []tls.Certificate{pair},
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
