//go:build integration

package cluster_test

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"io"
	"net"
	"runtime"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// On a real socket, everything but a member is refused and counted. The heap stays flat, the log
// short and the node healthy. The test is not parallel, because it measures the heap.
func TestStrangers_AreRefused(t *testing.T) {
	var log harness.Log
	config := harness.RealConfig(t.TempDir())
	config.Secret, config.Logger = node.GenerateSecret(), log.Logger(hclog.Warn)
	n := harness.MustOpen(t, config)
	if err := n.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	raw := func(b []byte) func(net.Conn) io.Reader {
		return func(c net.Conn) io.Reader { c.Write(b); return c }
	}
	overTLS := func(certificates []tls.Certificate) func(net.Conn) io.Reader {
		return func(c net.Conn) io.Reader {
			return tls.Client(c, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"oarlock/1"}, Certificates: certificates})
		}
	}
	noise := make([]byte, 4<<10)
	rand.Read(noise)
	hugeExchange := "oarL\x01\x03" + string(make([]byte, 16)) + "\x06\x81\xa5Nodes\xce\x00\x10\x00\x00"
	strangers := map[string]func(net.Conn) io.Reader{
		"random bytes":        raw(append([]byte{0}, noise...)),
		"HTTP":                raw([]byte("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")),
		"plaintext gossip":    raw([]byte(hugeExchange)),
		"no certificate":      overTLS(nil),
		"foreign certificate": overTLS(selfSigned(t, "member.oarlock.invalid").Certificates),
	}
	udp, err := net.Dial("udp", n.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()

	const rounds = 100
	before := liveHeap()
	for round := range rounds {
		for name, speak := range strangers {
			c, err := net.Dial("tcp", n.Addr())
			if err != nil {
				t.Fatal(err)
			}
			c.SetDeadline(time.Now().Add(time.Minute))
			if got, _ := io.ReadAll(speak(c)); len(got) > 0 {
				t.Fatalf("%s: the node answered %q", name, got)
			}
			c.Close()
		}
		udp.Write(noise[round : round+1000])
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		s := n.Stats()
		if s.ConnectionsRefused == uint64(rounds*len(strangers)) && s.HandshakesFailed == 3*rounds && s.PacketsRefused == rounds {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("got %+v, want every connection and packet counted", s)
		}
	}
	if grown := liveHeap() - before; grown > 2<<20 {
		t.Errorf("the heap grew by %d KiB, want at most 2 MiB", grown>>10)
	}
	if lines := log.Count("refused a"); lines < 4 || lines > 12 {
		t.Errorf("logged %d refusals, want one a minute for each of four kinds", lines)
	}
	if _, err := n.ShardAt(1).Put(t.Context(), "k", nil, nil); err != nil || n.Healthy() != nil {
		t.Errorf("afterwards: Put returned %v and Healthy %v", err, n.Healthy())
	}
}

// A node with the wrong secret, or with none, does not join. Both sides count and log the cause.
func TestStrangers_WrongSecret(t *testing.T) {
	var memberLog harness.Log
	secret := node.GenerateSecret()
	o := &nodetest.Options{Secret: secret, Config: func(i int, c *node.Config) {
		if i == 0 {
			c.Logger = memberLog.Logger(hclog.Warn)
		}
	}}
	harness.Run(t, 1, o, func(t *testing.T, c *nodetest.Cluster) {
		var strangerLog harness.Log
		wrong := c.Add(func(c *node.Config) { c.Secret, c.Logger = bytes.ToUpper(secret), strangerLog.Logger(hclog.Warn) })
		none := c.Add(func(c *node.Config) { c.Secret = nil })
		time.Sleep(50 * time.Second)
		for _, i := range []int{0, wrong, none} {
			if got := c.Node(i).Status().Members; len(got) != 1 {
				t.Errorf("node %d has members %+v, want only itself", i, got)
			}
		}
		memberLog.Want(t, "different secret")
		memberLog.Want(t, "it has no secret")
		strangerLog.Want(t, "different secret")
		if a, b := memberLog.Count("refused a connection"), strangerLog.Count("cannot connect to a peer"); a != 2 || b != 1 {
			t.Errorf("the member logged %d refusals and the stranger %d, want 2 and 1", a, b)
		}
		if a, b := c.Node(0).Stats().HandshakesFailed, c.Node(wrong).Stats().HandshakesFailed; a < 10 || b < 10 {
			t.Errorf("counted %d and %d failed handshakes, want each attempt", a, b)
		}
		c.Close(wrong)
		c.Close(none)
	})
}
