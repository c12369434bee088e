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
	exits            [size]chan error // each gets its process's result, and is then closed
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
	exit := make(chan error, 1)
	go func() { // Stops with the process, which the end of the test kills.
		defer close(exit)
		exit <- cmd.Wait()
	}()
	c.t.Cleanup(func() { <-exit })
	c.processes[i], c.exits[i] = cmd, exit
	c.addrs[i] = c.awaitLogged(i, "addr")
}

// restart shuts node i down, and waits until another binary serves the keyspace in its place.
func (c *cluster) restart(i int, binary string) {
	must(c.t, c.processes[i].Process.Signal(syscall.SIGTERM))
	must(c.t, <-c.exits[i])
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

// await waits until ok returns true, for as long as all started nodes run.
func (c *cluster) await(what string, ok func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(patience); !ok(); time.Sleep(20 * time.Millisecond) {
		for i, exit := range c.exits {
			select {
			case err := <-exit:
				log, _ := os.ReadFile(c.dirOf(i) + ".log")
				c.t.Fatalf("node %d ended before %s: %v\n%s", i, what, err, log)
			default:
			}
		}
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
