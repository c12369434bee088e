package etcdapi_test

import (
	"context"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func listMembers(t *testing.T, client *clientv3.Client, linearizable bool) ([]*pb.Member, error) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	r, err := pb.NewClusterClient(client.ActiveConnection()).MemberList(ctx, &pb.MemberListRequest{Linearizable: linearizable})
	return r.GetMembers(), err
}

// The first node that returns after an outage lists no members until it has a quorum.
func TestMemberList_AfterOutage(t *testing.T) {
	inCluster(t, nil, func(t *testing.T, c *cluster) {
		for i := range 3 {
			c.Kill(i)
		}
		c.Restart(0)
		client := connect(t, c.Node(0), "test")
		for _, linearizable := range []bool{true, false} {
			if got, err := listMembers(t, client, linearizable); err == nil {
				t.Errorf("linearizable = %v: got %v, want an error", linearizable, got)
			}
		}
		for i := 1; i < 3; i++ {
			c.Restart(i)
			connect(t, c.Node(i), "test")
		}
		c.AwaitSettled()
		if got, err := listMembers(t, client, true); len(got) != 3 {
			t.Errorf("with a quorum: got %v, %v, want 3 members", got, err)
		}
	})
}

// An isolated node refuses a linearizable list. Its serializable list has all members, including a
// member that joined later, although no client has asked before.
func TestMemberList_Isolated(t *testing.T) {
	inCluster(t, nil, func(t *testing.T, c *cluster) {
		time.Sleep(2 * time.Second)
		connect(t, c.Node(c.Add(nil)), "test")
		c.AwaitReady()
		time.Sleep(2 * time.Second)
		c.Isolate(c.owner)
		time.Sleep(2 * time.Second)
		if got, err := listMembers(t, c.clients[c.owner], true); err == nil {
			t.Errorf("linearizable: got %v, want an error", got)
		}
		if got, err := listMembers(t, c.clients[c.owner], false); len(got) != 4 {
			t.Errorf("serializable: got %v, %v, want 4 members", got, err)
		}
	})
}

// Sync leaves the in-process client usable if no node has a listener.
func TestServer_Client_Sync(t *testing.T) {
	inCluster(t, nil, func(t *testing.T, c *cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		must(0, c.client.Sync(ctx))
		time.Sleep(time.Second)
		if _, err := c.client.Get(ctx, "key"); err != nil {
			t.Errorf("read after Sync: %v", err)
		}
	})
}
