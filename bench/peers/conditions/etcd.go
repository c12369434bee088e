//go:build linux

package main

import (
	"context"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/embed"
)

// headStart lets each process take its share of the mutexes before the others queue for them.
const headStart = 2 * time.Second

// serveEtcd runs one server with default settings until it fails.
func (s *service) serveEtcd(context.Context) error {
	at := func(i int) []url.URL { return []url.URL{{Scheme: "http", Host: s.Addrs[i]}} }
	var initial []string
	for i := range processes {
		initial = append(initial, fmt.Sprint(i, "=", &at(processes + i)[0]))
	}
	c := embed.NewConfig()
	c.Name, c.Dir, c.LogLevel, c.InitialCluster = strconv.Itoa(s.Index), s.Dir, "warn", strings.Join(initial, ",")
	c.ListenClientUrls, c.ListenPeerUrls = at(s.Index), at(processes+s.Index)
	c.AdvertiseClientUrls, c.AdvertisePeerUrls = c.ListenClientUrls, c.ListenPeerUrls
	server, err := embed.StartEtcd(c)
	if err != nil {
		return err
	}
	return <-server.Err()
}

// runEtcd competes for all mutexes in one session, and opens a new session after each loss.
func (s *service) runEtcd(ctx context.Context) error {
	client, err := clientv3.New(clientv3.Config{Endpoints: s.Addrs[:processes]})
	if err != nil {
		return err
	}
	for ; ; time.Sleep(writeInterval) {
		session, err := concurrency.NewSession(client, concurrency.WithTTL(int(sessionTTL.Seconds())))
		if err != nil {
			continue // The client has logged the error.
		}
		live, lose := context.WithCancel(ctx)
		for unit := range shards {
			go s.compete(live, session, unit) // Stops with the session.
		}
		<-session.Done()
		lose()
	}
}

func (s *service) compete(ctx context.Context, session *concurrency.Session, unit int) {
	if unit%processes != s.Index {
		time.Sleep(headStart)
	}
	m := concurrency.NewMutex(session, fmt.Sprint("lock/", unit))
	for m.Lock(ctx) != nil {
		time.Sleep(writeInterval)
		if ctx.Err() != nil {
			return
		}
	}
	s.hold(ctx, mutex, unit, func(ctx context.Context) error {
		r, err := session.Client().Txn(ctx).If(m.IsOwner()).Then(clientv3.OpPut(fmt.Sprint("value/", unit), "x")).Commit()
		if err == nil && !r.Succeeded {
			return concurrency.ErrSessionExpired
		}
		return err
	})
}
