//go:build integration && unix

package compat_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	size     = 3
	patience = 90 * time.Second
)

// A cluster is three processes of oarlock-etcd with default settings. Their ports change at each start.
type cluster struct {
	t                *testing.T
	dir              string
	addrs, endpoints [size]string
	processes        [size]*exec.Cmd
	client           *clientv3.Client
}

func newCluster(t *testing.T, binary string) *cluster {
	c := &cluster{t: t, dir: t.TempDir()}
	for i := range size {
		c.start(i, binary)
	}
	for i := range size {
		c.endpoints[i] = c.awaitLogged(i, "etcd")
	}
	var err error
	c.client, err = clientv3.New(clientv3.Config{Endpoints: slices.Clone(c.endpoints[:]), Logger: zap.NewNop()})
	must(t, err)
	t.Cleanup(func() { _ = c.client.Close() })
	return c
}

func (c *cluster) dirOf(i int) string { return filepath.Join(c.dir, strconv.Itoa(i)) }

func (c *cluster) start(i int, binary string) {
	log, err := os.Create(c.dirOf(i) + ".log")
	must(c.t, err)
	defer log.Close()
	c.addrs[i] = ""
	cmd := exec.CommandContext(c.t.Context(), binary, "--json", "--name", strconv.Itoa(i), "--dir", c.dirOf(i),
		"--bootstrap", strconv.Itoa(size), "--shards", "1", "--join", strings.Join(c.addrs[:], ","),
		"--bind", "127.0.0.1:0", "--listen", "127.0.0.1:0", "--etcd", "127.0.0.1:0")
	cmd.Stderr = log
	must(c.t, cmd.Start())
	c.t.Cleanup(func() { _ = cmd.Wait() }) // The end of the test kills the process.
	c.processes[i] = cmd
	c.addrs[i] = c.awaitLogged(i, "addr")
}

// restart shuts node i down, and waits until another binary serves the keyspace in its place.
func (c *cluster) restart(i int, binary string) {
	must(c.t, c.processes[i].Process.Signal(syscall.SIGTERM))
	must(c.t, c.processes[i].Wait())
	c.start(i, binary)
	c.endpoints[i] = c.awaitLogged(i, "etcd")
	c.client.SetEndpoints(slices.Clone(c.endpoints[:])...)
	c.await("the node knows the leader", func() bool {
		status, err := c.client.Status(c.t.Context(), c.endpoints[i])
		return err == nil && status.Leader != 0
	})
}

// awaitLogged returns a field of the messages with which node i says where it serves.
func (c *cluster) awaitLogged(i int, field string) string {
	pattern := regexp.MustCompile(`"serving.*"` + field + `":"([^"]+)"`)
	var log []byte
	defer func() {
		if c.t.Failed() {
			c.t.Logf("log of node %d:\n%s", i, log)
		}
	}()
	c.await("the node logs "+field, func() bool {
		log, _ = os.ReadFile(c.dirOf(i) + ".log")
		return pattern.Match(log)
	})
	return string(pattern.FindSubmatch(log)[1])
}

func (c *cluster) await(what string, ok func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(patience); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			c.t.Fatalf("gave up waiting until %s", what)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
