//go:build integration

package node

import (
	"math/rand/v2"
	"path"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/transport/memnet"
)

// An advertised name that does not resolve causes a warning, because peers cannot find the node
// until it resolves.
//
// See https://github.com/rqlite/rqlite/issues/710.
func TestOpen_WarnsOfUnresolvableAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log logBuffer
		m := newMachine(t, memnet.New(memnet.Options{}))
		n := m.open(t, "app.invalid:7400", func(c *Config) { c.Bootstrap, c.Insecure, c.Logger = 1, true, log.logger() })
		awaitReady(t, n)
		if !log.has("Config.Advertise does not resolve") {
			t.Error("no warning was logged")
		}
	})
}

// sizeOf is the size of the node's record in the directory.
func sizeOf(t *testing.T, fs vfs.FS) int64 {
	t.Helper()
	i, err := fs.Stat(path.Join("/data", datadir.IdentityFile))
	if err != nil {
		t.Fatal(err)
	}
	return i.Size()
}

// Nodes that are closed 50 times during bootstrap still create one cluster. Their identity files
// and gossip records do not grow.
//
// See https://github.com/grafana/mimir/issues/3801.
func TestBootstrap_SurvivesRepeatedCrashes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		rng := rand.New(rand.NewPCG(1, 17))
		net := memnet.New(memnet.Options{Delay: 20 * time.Millisecond})
		machines := []*machine{newMachine(t, net), newMachine(t, net), newMachine(t, net), newMachine(t, net)}
		open := func(i int) *Node {
			n, err := machines[i].tryOpen(t, memAddr(i), func(c *Config) { c.Bootstrap, c.Join = 3, []string{memAddr(0), memAddr(1), memAddr(2)} })
			if err != nil {
				t.Fatal(err)
			}
			return n
		}
		nodes := []*Node{open(0), open(1), open(2)}
		for range 50 {
			i := rng.IntN(3)
			time.Sleep(time.Duration(rng.IntN(600)) * time.Millisecond)
			mustClose(t, nodes[i])
			time.Sleep(time.Duration(rng.IntN(300)) * time.Millisecond)
			nodes[i] = open(i)
		}
		awaitReady(t, nodes...)
		fresh := machines[3].open(t, memAddr(3), func(c *Config) { c.Join = []string{memAddr(0)} })
		awaitReady(t, fresh)
		for i, n := range nodes {
			if a, b := n.Status().Cluster, fresh.Status().Cluster; a != b {
				t.Errorf("node %d is of cluster %s, another of %s", i, a, b)
			}
			if got, want := sizeOf(t, machines[i].fs), sizeOf(t, machines[3].fs); got > want+3 { // digits of the incarnation
				t.Errorf("the record of node %d has %d bytes, that of a new one %d", i, got, want)
			}
			if tags := n.peers.Gossip.Self().Tags; len(tags) > 0 {
				t.Errorf("node %d gossips %v", i, tags)
			}
			mustClose(t, n)
		}
	})
}
