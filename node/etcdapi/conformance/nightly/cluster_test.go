//go:build nightly && linux

package nightly

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	size      = 3
	faultTime = 4 * time.Second
)

// A cluster is three processes of oarlock-etcd or of etcd, with their default settings.
type cluster struct {
	t         testing.TB
	endpoints []string
	clients   []*clientv3.Client // one for each endpoint
	commands  [size]string
	processes [size]*exec.Cmd
}

func host(i int) string { return fmt.Sprintf("10.97.%d.2", i) }

func startOarlock(t testing.TB) *cluster {
	return startCluster(t, 2379, "oarlock-etcd --name NAME --dir DIR --bind HOST:7400 --insecure --bootstrap 3 --shards 1 "+
		"--join 10.97.0.2:7400,10.97.1.2:7400,10.97.2.2:7400 --etcd HOST:2379 --etcd-insecure")
}

func startEtcd(t testing.TB) *cluster {
	return startCluster(t, 3379, "etcd --name NAME --data-dir DIR --log-level error "+
		"--listen-client-urls http://HOST:3379 --advertise-client-urls http://HOST:3379 "+
		"--listen-peer-urls http://HOST:3380 --initial-advertise-peer-urls http://HOST:3380 "+
		"--initial-cluster n0=http://10.97.0.2:3380,n1=http://10.97.1.2:3380,n2=http://10.97.2.2:3380")
}

func startCluster(t testing.TB, port int, command string) *cluster {
	c := &cluster{t: t}
	for i := range size {
		c.commands[i] = strings.NewReplacer("NAME", fmt.Sprint("n", i), "DIR", t.TempDir(), "HOST", host(i)).Replace("ip netns exec NAME " + command)
		c.start(i)
		c.endpoints = append(c.endpoints, fmt.Sprintf("%s:%d", host(i), port))
		c.clients = append(c.clients, c.connect(c.endpoints[i]))
	}
	c.leader()
	return c
}

func (c *cluster) start(i int) { c.processes[i] = start(c.t, strings.Fields(c.commands[i])...) }

func (c *cluster) connect(endpoints ...string) *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()})
	check(c.t, err)
	c.t.Cleanup(func() { _ = client.Close() })
	return client
}

// leader waits until all nodes have a leader, and returns its index.
func (c *cluster) leader() (leader int) {
	await(c.t, "all nodes have a leader", func() error {
		ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
		defer cancel()
		result := errors.New("no node leads")
		for i, endpoint := range c.endpoints {
			status, err := c.clients[i].Status(ctx, endpoint)
			switch {
			case err != nil:
				return err
			case status.Leader == 0:
				return fmt.Errorf("%s: %v", endpoint, status.Errors)
			case status.Leader == status.Header.MemberId:
				leader, result = i, nil
			}
		}
		return result
	})
	return leader
}

// injectFaults kills, pauses, partitions and gracefully restarts the leader. During each fault it
// calls during, if that is not nil, with the endpoint of another node.
func (c *cluster) injectFaults(during func(healthy string)) {
	signal := func(s syscall.Signal) func(int) {
		return func(i int) { check(c.t, c.processes[i].Process.Signal(s)) }
	}
	for _, fault := range []struct {
		name       string
		begin, end func(int)
	}{
		{"kill", func(i int) { stop(c.processes[i], syscall.SIGKILL) }, c.start},
		{"pause", signal(syscall.SIGSTOP), signal(syscall.SIGCONT)},
		{"partition", func(i int) { c.blackhole("add", i) }, func(i int) { c.blackhole("del", i) }},
		{"restart", c.shutDown, c.start},
	} {
		<-time.After(time.Second)
		i := c.leader()
		c.t.Logf("%s n%d", fault.name, i)
		fault.begin(i)
		func() {
			defer fault.end(i) // The next test needs the network, even if this one fails.
			<-time.After(faultTime)
			if during != nil {
				during(c.endpoints[(i+1)%size])
			}
		}()
	}
	c.leader()
}

func (c *cluster) shutDown(i int) {
	check(c.t, c.processes[i].Process.Signal(syscall.SIGTERM))
	check(c.t, c.processes[i].Wait())
}

// blackhole adds or deletes the rules that drop a node's traffic with its peers. Clients still reach it.
func (c *cluster) blackhole(verb string, i int) {
	for _, peer := range []int{(i + 1) % size, (i + 2) % size} {
		check(c.t, exec.Command("ip", "rule", verb, "from", host(i), "to", host(peer), "blackhole").Run())
		check(c.t, exec.Command("ip", "rule", verb, "from", host(peer), "to", host(i), "blackhole").Run())
	}
}
