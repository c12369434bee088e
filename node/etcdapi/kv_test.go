package etcdapi_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/etcdapi"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Keyspaces in one shard see neither each other's keys and leases, nor other records.
func TestServe_Isolation(t *testing.T) {
	inCluster(t, nil, func(t *testing.T, c *cluster) {
		ctx, n := t.Context(), c.Node(c.owner)
		other := connect(t, n, "tes")
		must(n.ShardAt(1).Put(ctx, "record", nil, nil))
		lease := must(c.client.Grant(ctx, 60)).ID
		fill(t, c.client, 3)
		if got := must(other.Delete(ctx, "", clientv3.WithPrefix())).Deleted; got != 0 {
			t.Errorf("got %d deleted keys in an empty keyspace, want 0", got)
		}
		if _, err := other.Revoke(ctx, lease); err == nil {
			t.Error("revoked the lease of another keyspace")
		}
		wantCount(t, c.client, "", 3)
		for name, want := range map[string]error{"test": node.ErrConflict, "": node.ErrInvalid, "test/k": node.ErrInvalid} {
			if _, err := etcdapi.Serve(n, name); !errors.Is(err, want) {
				t.Errorf("serve %q: got %v, want %v", name, err, want)
			}
		}
	})
}

// Of many transactions that each require an empty range, one succeeds, even if its client leaves.
func TestTxn_KeyEntersRange(t *testing.T) {
	inCluster(t, nil, func(t *testing.T, c *cluster) {
		for round := range 10 {
			prefix := fmt.Sprint(round, "/")
			empty := clientv3.Compare(clientv3.Version(prefix), "=", 0).WithPrefix()
			var clients sync.WaitGroup
			for i := range 12 {
				clients.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), 100*time.Microsecond<<i)
					defer cancel()
					time.Sleep(time.Duration(i) * time.Microsecond)
					_, _ = c.clients[i%3].Txn(ctx).If(empty).Then(clientv3.OpPut(fmt.Sprint(prefix, i), "")).Commit()
				})
			}
			clients.Wait()
			wantCount(t, c.client, prefix, 1)
		}
	})
}

// A request beyond a limit names the limit, and changes nothing.
func TestTxn_Limits(t *testing.T) {
	inCluster(t, nil, func(t *testing.T, c *cluster) {
		fill(t, c.client, 128)
		largest := strings.Repeat("v", 524280)
		for i := range 9 {
			must(c.client.Put(t.Context(), fmt.Sprintf("large/%0998d", i), largest))
		}
		for limit, ops := range map[string][]clientv3.Op{
			"1004":    {clientv3.OpPut(strings.Repeat("k", 1005), "")},
			"524280":  {clientv3.OpPut("a", largest+"v")},
			"1048576": {clientv3.OpPut("a", largest), clientv3.OpPut("b", largest)},
			"128":     {clientv3.OpDelete("k/", clientv3.WithPrefix())},
			"4000000": {clientv3.OpGet("large/", clientv3.WithPrefix())},
		} {
			_, err := c.client.Txn(t.Context()).Then(append(ops, clientv3.OpPut("new", ""))...).Commit()
			if status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), limit) {
				t.Errorf("got %v, want an error that names the limit %s", err, limit)
			}
		}
		read := must(c.client.Txn(t.Context()).Then(clientv3.OpGet("", clientv3.WithPrefix())).Commit())
		streamed := must(clientv3.GetStreamToGetResponse(must(c.client.GetStream(t.Context(), "", clientv3.WithPrefix()))))
		if got := len(read.Responses[0].GetResponseRange().Kvs); got != 137 || len(streamed.Kvs) != 137 {
			t.Errorf("got %d keys in a transaction and %d in a stream, want 137", got, len(streamed.Kvs))
		}
	})
}

// Once a deletion of many keys has begun, the next owner finishes it, and spares later writes.
func TestDelete_FinishesAfterFailover(t *testing.T) {
	for _, kind := range []string{"Range", "Lease"} {
		for name, fault := range faults() {
			t.Run(kind+"/"+name, func(t *testing.T) {
				inCluster(t, nil, func(t *testing.T, c *cluster) {
					ctx := t.Context()
					lease := must(c.client.Grant(ctx, 3600)).ID
					fill(t, c.client, 2000, clientv3.WithLease(lease))
					first := watch(ctx, t, c.client, &pb.WatchCreateRequest{})
					go func() {
						if kind == "Range" {
							_, _ = c.client.Delete(ctx, "k/", clientv3.WithPrefix())
						} else {
							// clientv3 would repeat the request, and so finish the deletion itself.
							_, _ = pb.NewLeaseClient(c.client.ActiveConnection()).LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: int64(lease)})
						}
					}()
					must(first.Recv())
					fault(c, c.owner)
					c.Await("a write succeeds", func() bool {
						_, err := c.client.Put(ctx, "k/01999", "later")
						return err == nil
					})
					time.Sleep(2 * time.Second)
					wantCount(t, c.client, "k/", 1)
				})
			})
		}
	}
}

// A lease outlives its owner while any node renews it. It then expires on time, with exactly its keys.
func TestLease_OutlivesOwner(t *testing.T) {
	for name, fault := range faults() {
		t.Run(name, func(t *testing.T) {
			inCluster(t, nil, func(t *testing.T, c *cluster) {
				lease := must(c.clients[c.owner].Grant(t.Context(), 5)).ID
				fill(t, c.client, 3, clientv3.WithLease(lease))
				ctx, stopRenewing := context.WithCancel(t.Context())
				must(c.client.KeepAlive(ctx, lease))
				time.Sleep(1900 * time.Millisecond)
				fault(c, c.owner)
				time.Sleep(20 * time.Second)
				stopRenewing()
				fill(t, c.client, 1) // detaches a key
				must(c.client.KeepAliveOnce(t.Context(), lease))
				time.Sleep(4900 * time.Millisecond)
				wantCount(t, c.client, "k/", 3)
				time.Sleep(500 * time.Millisecond)
				wantCount(t, c.client, "k/", 1)
			})
		})
	}
}

// No put that races with a revocation leaves a key behind.
func TestLease_RevokeRacesWithPuts(t *testing.T) {
	inCluster(t, nil, func(t *testing.T, c *cluster) {
		lease := must(c.client.Grant(t.Context(), 60)).ID
		var clients sync.WaitGroup
		for i := range 100 {
			clients.Go(func() {
				time.Sleep(time.Duration(i) * 100 * time.Microsecond)
				_, _ = c.clients[i%3].Put(t.Context(), fmt.Sprint(i), "", clientv3.WithLease(lease))
			})
		}
		time.Sleep(4 * time.Millisecond)
		must(c.client.Revoke(t.Context(), lease))
		clients.Wait()
		wantCount(t, c.client, "", 0)
	})
}

// A restored cluster has the keys and leases of the backup, and can be watched.
func TestServe_Restored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c := nodetest.New(t, 1, nil)
		client := connect(t, c.Node(0), "test")
		fill(t, client, 3, clientv3.WithLease(must(client.Grant(ctx, 10)).ID))
		var backup bytes.Buffer
		must(c.Node(0).Backup(ctx, &backup, nil))
		c.Kill(0)
		c.Wipe(0)
		c.Restore(0, bytes.NewReader(backup.Bytes()))
		c.Restart(0)
		client = connect(t, c.Node(0), "test")
		wantCount(t, client, "k/", 3)
		if r := must(watch(ctx, t, client, &pb.WatchCreateRequest{}).Recv()); len(r.Events) != 3 {
			t.Errorf("got %+v, want the expiry of 3 keys", r)
		}
	})
}

// What is not served names its equivalent. The member list and the status agree on the leader.
func TestServe_Administration(t *testing.T) {
	inCluster(t, nil, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		_, errUser := c.client.UserList(ctx)
		_, errMember := c.client.MemberRemove(ctx, 1)
		_, errSnapshot := c.client.SnapshotWithVersion(ctx)
		for want, err := range map[string]error{"client certificates": errUser, "oarlock remove": errMember, "oarlock backup": errSnapshot} {
			if status.Code(err) != codes.Unimplemented || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want Unimplemented with %q", err, want)
			}
		}
		names := map[uint64]string{}
		for _, m := range must(c.client.MemberList(ctx)).Members {
			names[m.ID] = m.Name
		}
		leader := must(c.client.Status(ctx, c.client.Endpoints()[0])).Leader
		if want := c.Node(c.owner).Name(); len(names) != 3 || names[leader] != want {
			t.Errorf("got the leader %d among %v, want %s among 3", leader, names, want)
		}
	})
}
