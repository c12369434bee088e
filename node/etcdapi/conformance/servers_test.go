package conformance

import (
	"net/url"
	"testing"

	"github.com/hashicorp/go-hclog"
	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/etcdapi"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func dial(t *testing.T, address string) *grpc.ClientConn {
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func startEtcd(t *testing.T) *grpc.ClientConn {
	c := embed.NewConfig()
	c.Dir, c.LogLevel, c.UnsafeNoFsync, c.EnableGRPCGateway = t.TempDir(), "fatal", true, false
	c.TickMs, c.ElectionMs = 10, 100
	anyPort := []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	c.ListenClientUrls, c.AdvertiseClientUrls, c.ListenPeerUrls, c.AdvertisePeerUrls = anyPort, anyPort, anyPort, anyPort
	c.InitialCluster = c.InitialClusterFromName(c.Name)
	server, err := embed.StartEtcd(c)
	check(t, err)
	t.Cleanup(server.Close)
	<-server.Server.ReadyNotify()
	return dial(t, server.Clients[0].Addr().String())
}

// startNodes starts the owner of the only shard, and a node that has to ask the owner for everything.
func startNodes(t *testing.T) []*node.Node {
	open := func(c node.Config) *node.Node {
		c.Bind, c.Shards, c.Replicas, c.Logger = "127.0.0.1:0", 1, 1, hclog.NewNullLogger()
		n, err := node.Open(t.Context(), c)
		check(t, err)
		t.Cleanup(func() { _ = n.Close() })
		check(t, n.Ready(t.Context()))
		return n
	}
	owner := open(node.Config{Name: "owner", Dir: t.TempDir(), Bootstrap: 1})
	return []*node.Node{owner, open(node.Config{Name: "other", NoReplicas: true, Join: []string{owner.Addr()}})}
}

func serve(t *testing.T, nodes []*node.Node, keyspace string) (conns []*grpc.ClientConn) {
	for _, n := range nodes {
		server, err := etcdapi.Serve(n, keyspace)
		check(t, err)
		t.Cleanup(func() { _ = server.Close() })
		addr, err := server.Listen("127.0.0.1:0", nil)
		check(t, err)
		conns = append(conns, dial(t, addr.String()))
	}
	return conns
}
