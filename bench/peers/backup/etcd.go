//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/bbolt"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
)

// etcd is an embedded member with its defaults, except for a quota that the data fits into.
type etcd struct {
	s        settings
	client   *clientv3.Client
	sessions atomic.Uint64 // lost
}

func (e *etcd) open(ctx context.Context) error {
	at := func(port int) []url.URL {
		return []url.URL{{Scheme: "http", Host: fmt.Sprint("127.0.0.1:", e.s.port+port)}}
	}
	c := embed.NewConfig()
	c.Name, c.LogLevel, c.QuotaBackendBytes = fmt.Sprint("etcd-", e.s.index), "fatal", 8<<30
	c.Dir = filepath.Join(e.s.dir, c.Name)
	c.ListenClientUrls, c.ListenPeerUrls = at(members+e.s.index), at(2*members+e.s.index)
	c.AdvertiseClientUrls, c.AdvertisePeerUrls = c.ListenClientUrls, c.ListenPeerUrls
	var initial []string
	for i := range members {
		initial = append(initial, fmt.Sprintf("etcd-%d=%s", i, &at(2*members + i)[0]))
	}
	c.InitialCluster = strings.Join(initial, ",")
	member, err := embed.StartEtcd(c)
	if err != nil {
		return err
	}
	select {
	case <-member.Server.ReadyNotify():
	case <-time.After(2 * time.Minute):
		return errors.New("the member is not ready")
	}
	e.client, err = clientv3.New(clientv3.Config{Context: ctx, Endpoints: []string{c.ListenClientUrls[0].Host}, Logger: zap.NewNop()})
	return err
}

func (e *etcd) put(ctx context.Context, shard int, keys []string, values [][]byte) error {
	var ops []clientv3.Op
	for i, key := range keys {
		ops = append(ops, clientv3.OpPut(fmt.Sprint(shard, "/", key), string(values[i])))
	}
	_, err := e.client.Txn(ctx).Then(ops...).Commit()
	return err
}

func (e *etcd) has(ctx context.Context, shard int, key string) bool {
	r, err := e.client.Get(ctx, fmt.Sprint(shard, "/", key), clientv3.WithCountOnly())
	return err == nil && r.Count > 0
}

func (e *etcd) hold(context.Context) error {
	for range shards {
		s, err := concurrency.NewSession(e.client, concurrency.WithTTL(int(leaseTTL.Seconds())))
		if err != nil {
			return err
		}
		go func() { // stops with the session or the process
			<-s.Done()
			e.sessions.Add(1)
		}()
	}
	return nil
}

func (e *etcd) lost() uint64 { return e.sessions.Load() }

func (e *etcd) backup(ctx context.Context, w io.Writer) error {
	r, err := e.client.Snapshot(ctx)
	if err != nil {
		return err
	}
	defer r.Close()
	_, err = io.Copy(w, r)
	return err
}

func (e *etcd) restore(_ context.Context, file, dir string) error {
	const peer = "http://127.0.0.1:2380" // It is only recorded.
	return snapshot.NewV3(zap.NewNop()).Restore(snapshot.RestoreConfig{
		SnapshotPath: file, Name: "restored", OutputDataDir: dir,
		PeerURLs: []string{peer}, InitialCluster: "restored=" + peer, InitialClusterToken: "restored",
	})
}

// count reads the database directly. It counts revisions, so a retried transaction would count
// twice, and the result is capped.
func (e *etcd) count(_ context.Context, dir string) (records int, err error) {
	db, err := bbolt.Open(filepath.Join(dir, "member", "snap", "db"), 0o600, &bbolt.Options{ReadOnly: true})
	if err != nil {
		return 0, err
	}
	defer db.Close()
	err = db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte("key")).ForEach(func(_, v []byte) error {
			if bytes.Contains(v[:min(len(v), 16)], []byte("/data/")) {
				records++
			}
			return nil
		})
	})
	return min(records, e.s.records()), err
}
