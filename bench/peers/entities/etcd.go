//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
)

// etcd is an embedded member with its defaults, and a client of that member.
type etcd struct {
	client   *clientv3.Client
	sessions sync.Map // by caller, because a mutex does not exclude the callers of one session
}

func openEtcd(ctx context.Context, s settings, index int) (*etcd, error) {
	at := func(group, index int) []url.URL {
		return []url.URL{{Scheme: "http", Host: fmt.Sprint("127.0.0.1:", s.Port+group*s.Replicas+index)}}
	}
	var initial []string
	for i := range s.Replicas {
		initial = append(initial, fmt.Sprintf("etcd-%d=%s", i, &at(2, i)[0]))
	}
	c := embed.NewConfig()
	c.Name, c.LogLevel, c.InitialCluster = fmt.Sprint("etcd-", index), "fatal", strings.Join(initial, ",")
	c.Dir, c.ListenClientUrls, c.ListenPeerUrls = filepath.Join(s.Dir, c.Name), at(1, index), at(2, index)
	c.AdvertiseClientUrls, c.AdvertisePeerUrls = c.ListenClientUrls, c.ListenPeerUrls
	member, err := embed.StartEtcd(c)
	if err != nil {
		return nil, err
	}
	select {
	case <-member.Server.ReadyNotify():
	case <-time.After(time.Minute):
		return nil, errors.New("the member is not ready")
	}
	client, err := clientv3.New(clientv3.Config{Context: ctx, Endpoints: []string{c.ListenClientUrls[0].Host}, Logger: zap.NewNop()})
	return &etcd{client: client}, err
}

func (e *etcd) increment(ctx context.Context, q *request, caller int, key string) error {
	if q.Mutex {
		return e.incrementLocked(ctx, caller, key)
	}
	for {
		c, revision, err := e.get(ctx, key)
		if err != nil {
			return err
		}
		r, err := e.client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).Then(putNext(key, c)).Commit()
		if err != nil || r.Succeeded {
			return err
		}
	}
}

func (e *etcd) incrementLocked(ctx context.Context, caller int, key string) (err error) {
	session, ok := e.sessions.Load(caller)
	if !ok {
		session, err = concurrency.NewSession(e.client)
		if err != nil {
			return err
		}
		e.sessions.Store(caller, session)
	}
	m := concurrency.NewMutex(session.(*concurrency.Session), "lock/"+key)
	if err := m.Lock(ctx); err != nil {
		return err
	}
	c, _, err := e.get(ctx, key)
	if err == nil {
		_, err = e.client.Do(ctx, putNext(key, c))
	}
	return errors.Join(err, m.Unlock(ctx))
}

func putNext(key string, c counter) clientv3.Op {
	value, _ := json.Marshal(counter{c.Count + 1}) // An integer always encodes.
	return clientv3.OpPut(key, string(value))
}

func (e *etcd) get(ctx context.Context, key string) (c counter, revision int64, err error) {
	r, err := e.client.Get(ctx, key)
	if err != nil || len(r.Kvs) == 0 {
		return c, 0, err
	}
	err = json.Unmarshal(r.Kvs[0].Value, &c)
	return c, r.Kvs[0].ModRevision, err
}

func (e *etcd) read(ctx context.Context, key string) (int, error) {
	c, _, err := e.get(ctx, key)
	return c.Count, err
}
