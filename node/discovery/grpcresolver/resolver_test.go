package grpcresolver_test

import (
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/discovery/grpcresolver"
	"github.com/oarlock/oarlock/node/nodetest"
)

const idleTimeout = 30 * time.Second

// serve runs a registered gRPC server. The result delists it, while it goes on serving.
func serve(t *testing.T, web *nodetest.Web, n *node.Node, addr, version string) (delist func()) {
	server := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	go server.Serve(web.Listen(addr))
	t.Cleanup(server.Stop)

	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		discovery.Register(ctx, n, discovery.Service{Name: "orders", Addr: addr, Tags: map[string]string{"v": version}}, nil)
	}()
	t.Cleanup(func() { <-done })
	return cancel
}

func dial(t *testing.T, web *nodetest.Web, n *node.Node, target string) *grpc.ClientConn {
	conn, err := grpc.NewClient(target,
		grpc.WithResolvers(grpcresolver.NewBuilder(n)),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}]}`),
		grpc.WithIdleTimeout(idleTimeout),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			return web.DialContext(ctx, "tcp", addr)
		}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.Connect()
	return conn
}

// call returns the address of the server that answered.
func call(t *testing.T, conn *grpc.ClientConn) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var p peer.Peer
	if _, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{}, grpc.Peer(&p)); err != nil {
		return "", err
	}
	return p.Addr.String(), nil
}

func wantServers(t *testing.T, conn *grpc.ClientConn, after time.Duration, want ...string) {
	t.Helper()
	time.Sleep(after)
	seen := map[string]bool{}
	for range 6 {
		addr, err := call(t, conn)
		if err != nil {
			t.Fatal(err)
		}
		seen[addr] = true
	}
	if got := slices.Sorted(maps.Keys(seen)); !slices.Equal(got, want) {
		t.Errorf("calls reached %q, want %q", got, want)
	}
}

// Calls follow registrations and tags. They go on without a quorum and after the node has closed.
func TestResolver_FollowsInstances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, nil)
		c.AwaitReady()
		var web nodetest.Web
		all := dial(t, &web, c.Node(0), "oarlock:///orders")
		tagged := dial(t, &web, c.Node(0), "oarlock:///orders?tag=v=2")
		if _, err := call(t, all); err == nil {
			t.Error("a call succeeded without instances")
		}

		delist := serve(t, &web, c.Node(1), "a:80", "1")
		serve(t, &web, c.Node(2), "b:80", "2")
		wantServers(t, all, time.Second, "a:80", "b:80")
		wantServers(t, tagged, 0, "b:80")
		delist()
		wantServers(t, all, time.Second, "b:80")

		c.Isolate(0)
		wantServers(t, all, 20*time.Second, "b:80")
		late := dial(t, &web, c.Node(0), "oarlock:///orders")
		if _, err := call(t, late); err == nil || !strings.Contains(err.Error(), node.ErrNoQuorum.Error()) {
			t.Errorf("first lookup without a quorum: got %v, want ErrNoQuorum", err)
		}
		c.Heal()
		wantServers(t, late, 20*time.Second, "b:80")

		c.Close(0)
		wantServers(t, all, time.Second, "b:80")
	})
}

// A connection that was idle uses the current instances, or the last ones if it cannot get those.
func TestResolver_AfterIdleTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, nil)
		c.AwaitReady()
		var web nodetest.Web
		delist := serve(t, &web, c.Node(1), "a:80", "1")
		conn := dial(t, &web, c.Node(0), "oarlock:///orders")
		wantServers(t, conn, time.Second, "a:80")
		awaitIdle := func() { c.Await("an idle connection", func() bool { return conn.GetState() == connectivity.Idle }) }

		awaitIdle()
		delist()
		delist = serve(t, &web, c.Node(1), "b:80", "1")
		wantServers(t, conn, time.Second, "b:80")

		c.Isolate(0)
		awaitIdle()
		wantServers(t, conn, 0, "b:80")
		wantServers(t, conn, 15*time.Second, "b:80")
		delist()
		serve(t, &web, c.Node(1), "c:80", "1")
		c.Heal()
		wantServers(t, conn, 20*time.Second, "c:80")

		c.Close(0)
		awaitIdle()
		wantServers(t, conn, 0, "c:80")
	})
}

func TestResolver_InvalidTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 1, nil)
		for target, field := range map[string]string{
			"oarlock://orders":           "target",
			"oarlock:///orders?tags=v=1": "target",
			"oarlock:///orders?tag=v":    "target",
			"oarlock:///Orders":          "name",
		} {
			_, err := call(t, dial(t, new(nodetest.Web), c.Node(0), target))
			if err == nil || !strings.Contains(err.Error(), "invalid: "+field) {
				t.Errorf("%s: got %v, want an error that names %s", target, err, field)
			}
		}
	})
}
