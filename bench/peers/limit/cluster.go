package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/oarlock/oarlock/bench/internal/harness"
	"github.com/oarlock/oarlock/bench/internal/proc"
)

// A layout has the directory and the addresses of a run.
type layout struct {
	Dir                               string
	Redis, Etcd, EtcdPeer             string
	Nodes, Gubernator, GubernatorHTTP [members]string
}

// A cluster is the member processes, and the servers of the other systems.
type cluster struct {
	layout
	proc.Fleet[order, tally]
	servers []*proc.Process
}

func (c *cluster) start(ctx context.Context) (err error) {
	c.Dir, err = os.MkdirTemp("", "oarlock-limit")
	if err != nil {
		return err
	}
	if err := c.chooseAddresses(); err != nil {
		return err
	}
	for i := range members {
		if err := c.startMember(ctx, i); err != nil {
			return err
		}
	}
	_, err = c.AskAll(order{Op: opReady})
	return err
}

func (l *layout) chooseAddresses() error {
	addrs := []*string{&l.Redis, &l.Etcd, &l.EtcdPeer}
	for i := range members {
		addrs = append(addrs, &l.Nodes[i], &l.Gubernator[i], &l.GubernatorHTTP[i])
	}
	ports, err := proc.FreePorts(len(addrs))
	for i, port := range ports {
		*addrs[i] = proc.Loopback(port)
	}
	return err
}

func (c *cluster) startMember(ctx context.Context, i int) error {
	err := c.Start(i, proc.Self(ctx, "-child"), proc.Options{})
	if err == nil {
		_, err = c.Ask(i, order{Op: opOpen, Identity: identity{c.layout, i}})
	}
	return err
}

// startServers starts one Redis server, and a Gubernator server for each member.
func (c *cluster) startServers(ctx context.Context) error {
	host, port, _ := net.SplitHostPort(c.Redis)
	if err := c.startServer(ctx, c.Redis, nil, "redis-server", "--bind", host, "--port", port, "--save", ""); err != nil {
		return err
	}
	clients, peers := "http://"+c.Etcd, "http://"+c.EtcdPeer
	if err := c.startServer(ctx, c.Etcd, nil, "etcd", "--listen-client-urls", clients, "--advertise-client-urls", clients,
		"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default="+peers); err != nil {
		return err
	}
	for i, addr := range c.Gubernator {
		if err := c.startServer(ctx, addr, []string{
			"GUBER_GRPC_ADDRESS=" + addr, "GUBER_HTTP_ADDRESS=" + c.GubernatorHTTP[i], "GUBER_LOG_LEVEL=error",
			"GUBER_PEER_DISCOVERY_TYPE=etcd", "GUBER_ETCD_ENDPOINTS=" + c.Etcd,
			"OTEL_TRACES_EXPORTER=none", "OTEL_TRACES_SAMPLER=always_off", // By default it exports traces.
		}, "gubernator"); err != nil {
			return err
		}
	}
	for _, addr := range c.Gubernator {
		if err := awaitGubernator(ctx, addr); err != nil {
			return err
		}
	}
	return nil
}

// startServer runs a program with only the given environment, and waits until it listens at addr.
func (c *cluster) startServer(ctx context.Context, addr string, env []string, name string, args ...string) error {
	cmd, log := exec.CommandContext(ctx, name, args...), filepath.Join(c.Dir, name+".log")
	cmd.Dir, cmd.Env = c.Dir, append([]string{}, env...)
	p, err := proc.Start(cmd, proc.Options{Log: log, Read: func(r io.Reader) { _, _ = io.Copy(io.Discard, r) }})
	if err != nil {
		return err
	}
	c.servers = append(c.servers, p)
	return await(ctx, func() error {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			text, _ := os.ReadFile(log)
			return fmt.Errorf("%s: %w\n%s", name, err, text)
		}
		return conn.Close()
	})
}

// await calls try until it succeeds, for up to 30 s.
func await(ctx context.Context, try func() error) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for {
		if err := try(); err == nil || harness.Sleep(ctx, 50*time.Millisecond) != nil {
			return err
		}
	}
}

func (c *cluster) stop() {
	c.Close()
	for _, p := range slices.Backward(c.servers) {
		p.Kill()
	}
	_ = os.RemoveAll(c.Dir) // It is a temporary directory.
}
