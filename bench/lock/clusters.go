package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/oarlock/oarlock/bench/internal/cert"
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
	c.dir, err = os.MkdirTemp("", "oarlock-bench-")
	if err != nil {
		return commands, err
	}
	path := func(name ...any) string { return filepath.Join(c.dir, fmt.Sprint(name...)) }
	secret := path("secret")
	crt, key, err := cert.Write(c.dir)
	if err := errors.Join(err, os.WriteFile(secret, node.GenerateSecret(), 0o600)); err != nil {
		return commands, err
	}
	var nodes, clients, peers, initial [3]string
	for i := range nodes {
		addr := func(offset int) string { return proc.Loopback(c.port + offset + i) }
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
				"--client-cert-auth", "--cert-file", crt, "--key-file", key, "--trusted-ca-file", crt,
				"--peer-client-cert-auth", "--peer-cert-file", crt, "--peer-key-file", key, "--peer-trusted-ca-file", crt))
	}
	return [2][]string{
		{c.oarlock, "lock", "--join", join, "--secret-file", secret, "--connect-timeout=30s"},
		{c.etcdctl, "lock", "--endpoints", strings.Join(clients[:], ","), "--cacert", crt, "--cert", crt, "--key", key, "--dial-timeout=30s"},
	}, err
}

func (c *clusters) run(program string, args ...string) error {
	cmd := exec.Command(program, args...)
	cmd.Env = proc.Environ()
	p, err := proc.Start(cmd, proc.Options{})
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
