//go:build integration && unix

package compat_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/oarlock/oarlock/node/internal/compat/rig"
)

const commandDir = "node/etcdapi/cmd/oarlock-etcd"

// The command keeps the flags of the previous release. Three processes roll from that release to the
// working tree and back under load, and keep their keys, leases, history and compacted revision.
func TestMixed_Etcd(t *testing.T) {
	rig.Require(t)
	version := rig.Previous(t)
	_, err := os.Stat("../../testdata/" + version + ".backup") // TestGolden_Keyspace does not know the releases.
	must(t, err)
	release, tree := rig.BuildCommand(t, rig.Checkout(t, version), commandDir), rig.BuildCommand(t, rig.Tree(t), commandDir)
	flags := flagsOf(t, tree)
	for _, flag := range flagsOf(t, release) {
		if !slices.Contains(flags, flag) {
			t.Errorf("the command no longer has %s", flag)
		}
	}
	roll(t, newCluster(t, release), tree, release)
}

// flagsOf lists a command's own flags with their arguments and defaults.
func flagsOf(t *testing.T, binary string) (flags []string) {
	help, err := exec.CommandContext(t.Context(), binary, "--help").Output()
	must(t, err)
	for _, m := range regexp.MustCompile(`(?m)^ +(--etcd\S*(?: \S+)?)  (?:.*(\(default \S+\)))?`).FindAllStringSubmatch(string(help), -1) {
		flags = append(flags, m[1]+" "+m[2])
	}
	if len(flags) == 0 {
		t.Fatalf("got no flags from %s", help)
	}
	return flags
}

func roll(t *testing.T, c *cluster, binaries ...string) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	lease, err := c.client.Grant(ctx, 60)
	must(t, err)
	first, err := c.client.Put(ctx, "leased", "", clientv3.WithLease(lease.ID))
	must(t, err)
	compacted := first.Header.Revision
	_, err = c.client.Compact(ctx, compacted)
	must(t, err)
	events := c.client.Watch(ctx, "load/", clientv3.WithPrefix(), clientv3.WithRev(compacted))

	loading, stopLoad := context.WithCancel(ctx)
	defer stopLoad()
	written := make(chan map[string]int64, 1)
	go func() { written <- writeKeys(loading, c.client) }() // Stops with stopLoad.
	for _, binary := range binaries {
		for i := range size {
			c.restart(i, binary)
			for range size { // The client takes its endpoints in turn.
				_, err := c.client.KeepAliveOnce(ctx, lease.ID)
				must(t, err)
			}
			c.await("all members are listed", func() bool {
				list, err := c.client.MemberList(ctx)
				return err == nil && len(list.Members) == size
			})
			if _, err := c.client.Get(ctx, "leased", clientv3.WithRev(compacted-1)); !errors.Is(err, rpctypes.ErrCompacted) {
				t.Errorf("read below the compacted revision: got %v, want ErrCompacted", err)
			}
			if got, err := c.client.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys()); err != nil || len(got.Keys) != 1 {
				t.Errorf("lease: got %+v, %v, want one key", got, err)
			}
		}
	}
	stopLoad()
	verifyKeys(ctx, t, c.client, <-written, events)
}

// writeKeys writes until ctx ends, and returns the revision of each acknowledged key.
func writeKeys(ctx context.Context, client *clientv3.Client) map[string]int64 {
	written := map[string]int64{}
	for i := 0; ctx.Err() == nil; i++ {
		key := fmt.Sprint("load/", i)
		if r, err := client.Put(ctx, key, key); err == nil {
			written[key] = r.Header.Revision
		}
		time.Sleep(20 * time.Millisecond)
	}
	return written
}

// verifyKeys checks that reads and the watch show every acknowledged key.
func verifyKeys(ctx context.Context, t *testing.T, client *clientv3.Client, written map[string]int64, events clientv3.WatchChan) {
	if len(written) == 0 {
		t.Fatal("no write has succeeded")
	}
	for key, want := range written {
		r, err := client.Get(ctx, key)
		must(t, err)
		if len(r.Kvs) != 1 || string(r.Kvs[0].Value) != key || r.Kvs[0].ModRevision != want {
			t.Fatalf("%s: got %v, want its value at revision %d", key, r.Kvs, want)
		}
	}
	t.Logf("verified %d keys", len(written))
	for response := range events {
		must(t, response.Err())
		for _, e := range response.Events {
			delete(written, string(e.Kv.Key))
		}
		if len(written) == 0 {
			return
		}
	}
	t.Errorf("the watch has missed %v", written)
}
