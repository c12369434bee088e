//go:build integration

package compat_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/transport"
)

// An oldCluster runs two of the three directories of release 0.5.0. It is the env.RaftGate of its nodes.
type oldCluster struct {
	*nodetest.Cluster
	archive fs.FS
	acked   acknowledged
	listen  func(bind, advertise string, log hclog.Logger) (transport.Transport, error)

	dropRaises atomic.Bool  // the raises of all shards except the system shard fail
	raises     atomic.Int32 // counts the raises that were passed to Raft
}

func runOldCluster(t *testing.T, test func(*testing.T, *oldCluster)) {
	c := &oldCluster{}
	c.archive, c.acked = readArchive(t, "testdata/0.5.0/cluster.zip")
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(c.acked.Killed))
		var dir string
		c.Cluster = nodetest.New(t, goldenNodes-1, &nodetest.Options{
			Shards: goldenShards,
			Config: func(_ int, config *node.Config) {
				dir = config.Dir
				config.Secret = nil // The third node has only the bare gossip protocol.
				config.Replicas = goldenNodes
				config.Bootstrap = 0
			},
			Env: func(i int, e *env.Env) {
				e.Raft = c
				c.listen = e.Listen
				if i < goldenNodes-1 { // Later nodes are new.
					must(t, extract(c.archive, fmt.Sprint("node-", i), e, dir))
				}
			},
		})
		test(t, c)
	})
}

func (c *oldCluster) Read(_ context.Context, _ uint64, next func() error) error { return next() }

func (c *oldCluster) Propose(_ context.Context, shard uint64, entry []byte, next func() error) error {
	e := &fsmpb.Entry{}
	if err := e.UnmarshalVT(entry); err != nil {
		return err
	}
	if !slices.ContainsFunc(e.GetBatch().GetOps(), func(op *fsmpb.Op) bool { return op.GetRaise() != nil }) {
		return next()
	}
	if shard != 0 && c.dropRaises.Load() {
		return errors.New("the test drops the raise")
	}
	c.raises.Add(1)
	return next()
}

// gossipAsOldVoter announces the third node with format 5, until the returned function is called.
func (c *oldCluster) gossipAsOldVoter(t *testing.T) (leave func()) {
	stored, err := fs.ReadFile(c.archive, "node-2/node.json")
	must(t, err)
	var identity struct{ ID string }
	must(t, json.Unmarshal(stored, &identity))
	port, err := c.listen("127.0.9.9:7400", "", nil)
	must(t, err)
	gossip, err := membership.Open(membership.Config{
		Self: membership.Record{
			ID: identity.ID, Name: "node-2", Addr: port.Addr(), Incarnation: 100, Nonce: 1,
			Cluster: c.Node(0).Status().Cluster, MinVersion: 1, MaxVersion: 5,
		},
		Join:      []string{c.Addr(0), c.Addr(1)},
		Transport: port,
	})
	must(t, err)
	return func() { must(t, errors.Join(gossip.Leave(t.Context()), port.Close())) }
}

// wantNoService checks that a shard with an old format serves no read for ten seconds.
func (c *oldCluster) wantNoService(t *testing.T, when string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if _, err := c.Node(0).Shard(changedKey).Get(ctx, changedKey); err == nil {
		t.Errorf("an old shard serves %s", when)
	}
}

// A shard whose raise fails after the claim serves nothing. A later claim completes the migration.
func TestMigration_PrecedesService(t *testing.T) {
	runOldCluster(t, func(t *testing.T, c *oldCluster) {
		c.dropRaises.Store(true)
		time.Sleep(10 * time.Second)
		c.wantNoService(t, "without its raise")
		c.dropRaises.Store(false)
		c.AwaitReady()
		checkRecords(t, c.Node(0), c.acked)
	})
}

// An old voter that returns in the middle of a migration holds up the remaining shards until it stops.
func TestMigration_AwaitsOldVoter(t *testing.T) {
	runOldCluster(t, func(t *testing.T, c *oldCluster) {
		c.dropRaises.Store(true)
		c.Await("the raise of the system shard", func() bool {
			return c.Node(0).Status().FormatInUse == 6 && c.Node(1).Status().FormatInUse == 6
		})
		leave := c.gossipAsOldVoter(t)
		time.Sleep(2 * time.Second)
		c.dropRaises.Store(false)
		c.wantNoService(t, "beside an old voter")
		leave()
		c.AwaitReady()
		checkRecords(t, c.Node(0), c.acked)
	})
}

// New nodes that elect a leader before they hear of an old voter raise nothing. They then stop, and name
// the way to upgrade.
func TestMigration_AwaitsGossip(t *testing.T) {
	runOldCluster(t, func(t *testing.T, c *oldCluster) {
		nodes := c.Nodes()
		c.MayFail(0)
		c.MayFail(1)
		time.Sleep(4 * time.Second)
		defer c.gossipAsOldVoter(t)()
		time.Sleep(10 * time.Second)
		if got := c.raises.Load(); got > 0 {
			t.Errorf("%d shards were raised before gossip knew all voters", got)
		}
		for _, n := range nodes {
			if err := n.Err(); !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), "to release 0.10.0 first") {
				t.Errorf("%s: got %v, want ErrInvalid that names the way to upgrade", n.Name(), err)
			}
		}
	})
}

// addClient adds a node without replicas. Its directory never learns of a migration.
func (c *oldCluster) addClient() int {
	return c.Add(func(config *node.Config) { config.NoReplicas = true })
}

// An old voter that returns after the migration does not stop the nodes without replicas.
func TestMigration_ClientOutlastsOldVoter(t *testing.T) {
	runOldCluster(t, func(t *testing.T, c *oldCluster) {
		client := c.Node(c.addClient())
		c.AwaitReady()
		defer c.gossipAsOldVoter(t)()
		time.Sleep(10 * time.Second)
		must(t, client.Err())
		checkRecords(t, client, c.acked)
	})
}

// A node without replicas stops once only an old release is left to serve it.
func TestMigration_ClientStopsBesideOldCluster(t *testing.T) {
	runOldCluster(t, func(t *testing.T, c *oldCluster) {
		client := c.Node(c.addClient())
		for i := range c.Len() {
			c.MayFail(i)
		}
		time.Sleep(4 * time.Second)
		defer c.gossipAsOldVoter(t)()
		time.Sleep(30 * time.Second)
		if err := client.Err(); !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), "to release 0.10.0 first") {
			t.Errorf("got %v, want ErrInvalid that names the way to upgrade", err)
		}
	})
}
