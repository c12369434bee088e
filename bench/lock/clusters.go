package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/oarlock/oarlock/bench/internal/proc"
	"github.com/oarlock/oarlock/node"
)

// clusters are the servers of both systems.
type clusters struct {
	oarlock, etcd, etcdctl string
	port                   int

	dir     string
	servers []*proc.Process
}

// start returns the lock commands of oarlock and etcd, up to the lock's name.
func (c *clusters) start() (commands [2][]string, err error) {
	if c.dir, err = os.MkdirTemp("", "oarlock-bench-"); err != nil {
		return commands, err
	}
	path := func(name ...any) string { return filepath.Join(c.dir, fmt.Sprint(name...)) }
	secret, cert, key := path("secret"), path("cert"), path("key")
	if err := errors.Join(os.WriteFile(secret, node.GenerateSecret(), 0o600), writeCertificate(cert, key)); err != nil {
		return commands, err
	}
	var nodes, clients, peers, initial [3]string
	for i := range nodes {
		addr := func(offset int) string { return fmt.Sprint("127.0.0.1:", c.port+offset+i) }
		nodes[i], clients[i], peers[i] = addr(0), "https://"+addr(3), "https://"+addr(6)
		initial[i] = fmt.Sprint(i, "=", peers[i])
	}
	join := strings.Join(nodes[:], ",")
	for i := range nodes {
		err = errors.Join(err,
			c.run(c.oarlock, "serve", "--dir", path("oarlock", i), "--bind", nodes[i], "--join", join, "--bootstrap=3",
				"--secret-file", secret, "--listen=127.0.0.1:0", "--log-level=error"),
			c.run(c.etcd, "--name", fmt.Sprint(i), "--data-dir", path("etcd", i), "--log-level=fatal",
				"--listen-client-urls", clients[i], "--advertise-client-urls", clients[i],
				"--listen-client-http-urls=https://127.0.0.1:0", // With this, gRPC is served directly.
				"--listen-peer-urls", peers[i], "--initial-advertise-peer-urls", peers[i], "--initial-cluster", strings.Join(initial[:], ","),
				"--client-cert-auth", "--cert-file", cert, "--key-file", key, "--trusted-ca-file", cert,
				"--peer-client-cert-auth", "--peer-cert-file", cert, "--peer-key-file", key, "--peer-trusted-ca-file", cert))
	}
	return [2][]string{
		{c.oarlock, "lock", "--join", join, "--secret-file", secret, "--connect-timeout=30s"},
		{c.etcdctl, "lock", "--endpoints", strings.Join(clients[:], ","), "--cacert", cert, "--cert", cert, "--key", key, "--dial-timeout=30s"},
	}, err
}

func (c *clusters) run(program string, args ...string) error {
	p, err := proc.Start(exec.Command(program, args...), proc.Options{})
	if err == nil {
		c.servers = append(c.servers, p)
	}
	return err
}

func (c *clusters) close() {
	for _, p := range c.servers {
		p.Kill()
	}
	_ = os.RemoveAll(c.dir)
}

// writeCertificate writes a certificate for loopback that is its own authority, which is the cheapest
// kind to verify.
func writeCertificate(certFile, keyFile string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "bench"}, NotAfter: time.Now().AddDate(0, 0, 1), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	certDER, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(key)
	return errors.Join(certErr, keyErr,
		os.WriteFile(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER}), 0o600),
		os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}), 0o600))
}
