package etcdapi_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/etcdapi"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A cluster has three nodes that serve the keyspace "test" in virtual time.
type cluster struct {
	*nodetest.Cluster
	clients []*clientv3.Client
	owner   int
	client  *clientv3.Client // of a node that was not the first owner
}

func inCluster(t *testing.T, o *nodetest.Options, test func(*testing.T, *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{Cluster: nodetest.New(t, 3, o)}
		for _, n := range c.Nodes() {
			c.clients = append(c.clients, connect(t, n, "test"))
		}
		c.AwaitSettled()
		c.owner = c.AwaitOwner(1)
		c.client = c.clients[(c.owner+1)%3]
		test(t, c)
	})
}

// faults are the ways in which a node stops being the owner.
func faults() map[string]func(*cluster, int) {
	return map[string]func(*cluster, int){
		"Kill": (*cluster).Kill, "Isolate": (*cluster).Isolate, "Shutdown": func(c *cluster, i int) { c.Shutdown(i) },
	}
}

func connect(t *testing.T, n *node.Node, keyspace string) *clientv3.Client {
	server := must(etcdapi.Serve(n, keyspace))
	client := must(server.Client())
	t.Cleanup(func() {
		_ = client.Close()
		_ = server.Close()
	})
	return client
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// fill writes n keys with the prefix "k/".
func fill(t *testing.T, client *clientv3.Client, n int, options ...clientv3.OpOption) {
	ops := make([]clientv3.Op, n)
	for i := range ops {
		ops[i] = clientv3.OpPut(fmt.Sprintf("k/%05d", i), "v", options...)
	}
	for part := range slices.Chunk(ops, 128) {
		must(client.Txn(t.Context()).Then(part...).Commit())
	}
}

func wantCount(t *testing.T, client *clientv3.Client, prefix string, want int64) {
	t.Helper()
	if got := must(client.Get(t.Context(), prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())).Count; got != want {
		t.Errorf("got %d keys with the prefix %q, want %d", got, prefix, want)
	}
}
