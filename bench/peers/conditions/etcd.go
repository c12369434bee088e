//go:build linux

package main

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/oarlock/oarlock/bench/internal/proc"
)

// headStart lets each process take its share of the mutexes before the others queue for them.
const headStart = 2 * time.Second

// etcdServer returns the command of one server with default settings.
func etcdServer(ctx context.Context, i int, dir string, ports []int) *exec.Cmd {
	url := func(k int) string { return "http://" + proc.Loopback(ports[k]) }
	var initial []string
	for k := range processes {
		initial = append(initial, fmt.Sprint(k, "=", url(processes+k)))
	}
	return exec.CommandContext(ctx, "etcd", "--name", strconv.Itoa(i), "--data-dir", dir, "--log-level=warn",
		"--listen-client-urls", url(i), "--advertise-client-urls", url(i), "--initial-cluster", strings.Join(initial, ","),
		"--listen-peer-urls", url(processes+i), "--initial-advertise-peer-urls", url(processes+i))
}

// runEtcd competes for all mutexes in one session, and opens a new session after each loss.
func (s *service) runEtcd(ctx context.Context) error {
	client, err := clientv3.New(clientv3.Config{Endpoints: s.Addrs})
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
		if time.Sleep(writeInterval); ctx.Err() != nil {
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
