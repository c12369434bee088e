// Command oarlock-etcd runs a node that serves etcd's v3 API. It has the flags of oarlock serve, and
// those that begin with --etcd. --http serves only /readyz and defaults to a free port on loopback,
// and --shutdown-delay defaults to zero. See node/etcdapi/README.md.
package main

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/etcdapi"
	"github.com/oarlock/oarlock/transport/secure"
)

type settings struct {
	address, keyspace         string
	certFile, keyFile, caFile string
	listen                    etcdapi.ListenOptions
}

func main() {
	var s settings
	f := flag.NewFlagSet("", flag.ContinueOnError)
	f.StringVar(&s.address, "etcd", "127.0.0.1:2379", "serve etcd's API at `HOST:PORT`")
	f.StringVar(&s.keyspace, "etcd-keyspace", "default", "`NAME` of the keyspace, the same on all nodes")
	f.StringVar(&s.listen.Advertise, "etcd-advertise", "", "`URL` of this node in the member list (default the address of --etcd)")
	f.StringVar(&s.certFile, "etcd-cert-file", "", "serve TLS with the certificate in `FILE`")
	f.StringVar(&s.keyFile, "etcd-key-file", "", "key `FILE` for --etcd-cert-file")
	f.StringVar(&s.caFile, "etcd-ca-file", "", "require client certificates from the authorities in `FILE`")
	f.BoolVar(&s.listen.Insecure, "etcd-insecure", false, "allow clients without certificates beyond loopback")

	// This service has no HTTP routes of its own, and its clients need no load balancer.
	for name, value := range map[string]string{"OARLOCK_HTTP": "127.0.0.1:0", "OARLOCK_SHUTDOWN_DELAY": "0s"} {
		if os.Getenv(name) == "" {
			_ = os.Setenv(name, value) // Only a malformed name fails.
		}
	}
	app.MainWith(&app.Options{Flags: f, Config: s.load}, s.serve)
}

// load checks the flags and reads their files, before the node joins a cluster.
func (s *settings) load(*node.Config) error {
	addr, err := net.ResolveTCPAddr("tcp", s.address)
	switch {
	case err != nil:
		return fmt.Errorf("--etcd: %w", err)
	case !addr.IP.IsLoopback() && s.caFile == "" && !s.listen.Insecure:
		return fmt.Errorf("--etcd %q is beyond loopback, so it needs TLS with client certificates: "+
			"give --etcd-cert-file, --etcd-key-file and --etcd-ca-file, or --etcd-insecure", s.address)
	case s.certFile+s.keyFile+s.caFile == "":
		return nil
	case s.certFile == "" || s.keyFile == "":
		return errors.New("TLS needs both --etcd-cert-file and --etcd-key-file")
	}
	if _, err := s.readCertificate(nil); err != nil {
		return fmt.Errorf("--etcd-cert-file: %w", err)
	}
	s.listen.TLS = &tls.Config{GetCertificate: s.readCertificate}
	if s.caFile == "" {
		return nil
	}
	s.listen.TLS.ClientAuth = tls.RequireAndVerifyClientCert
	s.listen.TLS.ClientCAs, err = secure.ReadAuthorities(s.caFile)
	if err != nil {
		return fmt.Errorf("--etcd-ca-file: %w", err)
	}
	return nil
}

// readCertificate runs for each connection, so a renewed certificate needs no restart.
func (s *settings) readCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	certificate, err := secure.ReadKeyPair(s.certFile, s.keyFile)
	return &certificate, err
}

func (s *settings) serve(_ context.Context, a *app.App) error {
	server, err := etcdapi.Serve(a.Node, s.keyspace) // It closes with the node.
	if err != nil {
		return err
	}
	addr, err := server.Listen(s.address, &s.listen)
	if err != nil {
		return err
	}
	a.Log.Info("serving etcd's API", "keyspace", s.keyspace, "etcd", addr.String())
	return nil
}
