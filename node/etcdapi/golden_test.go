package etcdapi_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/oarlock/oarlock/node/nodetest"
)

// What the golden backup of every release holds.
const (
	goldenKey, goldenValue = "key/\x00\xff", "not UTF-8: \xff"
	goldenLease, goldenTTL = 7, 20
	goldenLeasedKeys       = 3
)

// With OARLOCK_GOLDEN=VERSION, the working tree writes the backup of that release.
func TestWriteGoldenKeyspace(t *testing.T) {
	version := os.Getenv("OARLOCK_GOLDEN")
	if version == "" {
		t.Skip("set OARLOCK_GOLDEN to write the golden files of a release")
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, n := t.Context(), nodetest.New(t, 1, &nodetest.Options{Shards: 3}).Node(0)
		client := connect(t, n, "test")
		first := must(client.Put(ctx, goldenKey, "first"))
		must(client.Put(ctx, goldenKey, goldenValue))
		must(client.Compact(ctx, first.Header.Revision))
		must(pb.NewLeaseClient(client.ActiveConnection()).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: goldenLease, TTL: goldenTTL}))
		fill(t, client, goldenLeasedKeys, clientv3.WithLease(goldenLease))

		file := must(os.OpenFile(filepath.Join("testdata", version+".backup"), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644))
		_, err := n.Backup(ctx, file, nil)
		must(0, errors.Join(err, file.Close()))
	})
}

// The keyspace of each release keeps its shard, keys, versions and leases.
func TestGolden_Keyspace(t *testing.T) {
	files := must(filepath.Glob("testdata/*.backup"))
	if len(files) == 0 {
		t.Fatal("testdata has no backup")
	}
	for _, file := range files {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Hour) // A backup must not come from the future.
			ctx, c := t.Context(), nodetest.New(t, 1, &nodetest.Options{Shards: 3})
			c.Kill(0)
			c.Restore(0, bytes.NewReader(must(os.ReadFile(file))))
			c.Restart(0)
			client := connect(t, c.Node(0), "test")
			if got := must(client.Get(ctx, goldenKey)).Kvs; len(got) != 1 || string(got[0].Value) != goldenValue || got[0].Version != 2 {
				t.Errorf("%s: got %v, want %q at version 2", file, got, goldenValue)
			}
			lease := must(client.TimeToLive(ctx, goldenLease, clientv3.WithAttachedKeys()))
			if lease.GrantedTTL != goldenTTL || len(lease.Keys) != goldenLeasedKeys {
				t.Errorf("%s: got the lease %+v, want %d s and %d keys", file, lease, goldenTTL, goldenLeasedKeys)
			}
			time.Sleep((goldenTTL + 2) * time.Second)
			wantCount(t, client, "", 1)
		})
	}
}
