//go:build integration

package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/transport"
	"github.com/oarlock/oarlock/transport/rpc"
)

// A second service whose Join points at the cluster gets no replicas, and says why.
func TestClusterName_SecondService(t *testing.T) {
	for _, names := range [][2]string{{"billing", "search"}, {"billing", ""}, {"", "search"}} {
		t.Run(fmt.Sprint(names), func(t *testing.T) {
			o := &nodetest.Options{Config: func(i int, c *node.Config) { c.ClusterName = names[min(i/3, 1)] }}
			harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
				var log harness.Log
				other := c.Add(func(c *node.Config) { c.Logger = log.Logger(hclog.Warn) })
				time.Sleep(45 * time.Second) // a new member would have replicas by now
				if s := c.Node(other).Status(); s.Cluster != "" || len(s.Members) != 1 {
					t.Errorf("the second service is in cluster %q with members %+v", s.Cluster, s.Members)
				}
				if got := c.Node(0).Status().Members; len(got) != 3 {
					t.Errorf("the cluster has members %+v", got)
				}
				log.Want(t, "different ClusterName")
				if c.Node(0).Stats().ClusterNameMismatches == 0 || c.Node(other).Stats().ClusterNameMismatches == 0 {
					t.Error("a side did not count the mismatch")
				}
				c.Close(other)
			})
		})
	}
}

// A node with an empty directory and JoinUnnamed joins an unnamed cluster, as a replacement for an
// ephemeral node must.
func TestClusterName_JoinUnnamed(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		i := c.Add(func(c *node.Config) { c.ClusterName, c.JoinUnnamed = "billing", true })
		c.AwaitReady()
		if got, want := c.Node(i).Status(), c.Node(0).Status(); got.Cluster != want.Cluster || got.ClusterName != "billing" {
			t.Errorf("got cluster %s named %q, want %s named billing", got.Cluster, got.ClusterName, want.Cluster)
		}
	})
}

// A directory refuses another name. A start without a name is the way to rename.
func TestClusterName_IsStored(t *testing.T) {
	name := "billing"
	o := &nodetest.Options{Config: func(_ int, c *node.Config) { c.ClusterName = name }}
	harness.Run(t, 1, o, func(t *testing.T, c *nodetest.Cluster) {
		c.Kill(0)
		name = "search"
		if err := c.TryRestart(0); !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), `"billing"`) {
			t.Fatalf("got %v, want ErrInvalid with the stored name", err)
		}
		for _, name = range []string{"", "search"} {
			c.Restart(0)
			c.AwaitReady()
			c.Kill(0)
		}
	})
}

// The largest tags that release 0.1.0 allows still fit beside the name and the phase.
func TestClusterName_FitsBesideLargestTags(t *testing.T) {
	o := &nodetest.Options{Secret: node.GenerateSecret(), Config: func(_ int, c *node.Config) {
		c.ClusterName, c.Weight, c.Ephemeral = strings.Repeat("n", 64), 1000, true
		room := 400 - len(c.Name) - len(c.Bind) - len(":65535") - 2*(8+1)
		c.Tags = map[string]string{"a": strings.Repeat("v", room/2), "b": strings.Repeat("v", room-room/2)}
	}}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		if got := harness.Alive(c.Node(0)); len(got) != 3 {
			t.Errorf("got members %v, want three", got)
		}
	})
}

// A named node gives its cluster's plan only to callers that gossip has accepted. Release 0.1.0 would
// join with it.
func TestClusterName_PlanIsWithheld(t *testing.T) {
	socket, err := transport.Listen(transport.Config{Bind: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	client := rpc.NewClient(socket, nil)
	defer client.Close()
	stranger := &wire.Header{From: uuid.NewString(), Version: 1, Incarnation: 1, Nonce: 1}
	request, _ := (&wire.ClusterRequest{Header: stranger}).MarshalVT()
	for name, wantRefused := range map[string]bool{"": false, "billing": true} {
		config := harness.RealConfig(t.TempDir())
		config.ClusterName = name
		_, err := client.Call(t.Context(), harness.MustOpen(t, config).Addr(), wire.MethodCluster, request)
		if _, refused := errors.AsType[*rpc.RemoteError](err); refused != wantRefused {
			t.Errorf("name %q: got %v, want refused = %v", name, err, wantRefused)
		}
	}
}
