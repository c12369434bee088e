package main

import (
	"context"
	"crypto/tls"

	"go.etcd.io/etcd/client/pkg/v3/transport"

	"github.com/oarlock/oarlock/bench/internal/cert"
	"github.com/oarlock/oarlock/bench/internal/harness"
)

// etcdWithTLS is etcd with mutual TLS between the members and for clients.
func etcdWithTLS() harness.System {
	s := etcd()
	s.Name, s.Optional = "etcd-tls", true
	s.Settings = append(s.Settings, "mutual TLS 1.3 for peers and clients; HTTP has a port of its own, so gRPC is served directly")
	s.Open = func(_ context.Context, m harness.Member) (harness.Server, error) {
		crt, key, err := cert.Write(m.Dir)
		if err != nil {
			return nil, err
		}
		return openEtcd(m, &transport.TLSInfo{CertFile: crt, KeyFile: key, TrustedCAFile: crt, ClientCertAuth: true, MinVersion: tls.VersionTLS13})
	}
	return s
}
