//go:build nightly && linux

package nightly

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// A resource detects two holders at once, and a fencing token that falls.
type resource struct {
	mu    sync.Mutex
	token int64
	uses  atomic.Int64
}

func (r *resource) use(t *testing.T, token int64) {
	if !r.mu.TryLock() {
		t.Error("two clients hold the resource")
		return
	}
	defer r.mu.Unlock()
	if token < r.token {
		t.Errorf("got the token %d after %d", token, r.token)
	}
	r.token = token
	r.uses.Add(1)
	<-time.After(20 * time.Millisecond)
}

// Through all faults, sessions survive, a mutex and an election have one holder, and STM keeps a sum.
func TestConcurrency(t *testing.T) {
	c := startOarlock(t)
	var locked, elected resource
	var transfers atomic.Int64
	var workers sync.WaitGroup
	defer workers.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	repeat := func(work func()) {
		workers.Go(func() { // Stops when ctx ends.
			for pace := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-pace {
				work()
			}
		})
	}
	var sessions []*concurrency.Session
	for range 4 {
		client := c.connect(c.endpoints...)
		session, err := concurrency.NewSession(client, concurrency.WithTTL(20))
		check(t, err)
		sessions = append(sessions, session)
		// A release with an unknown outcome could delete the key of the session's next turn, also in
		// etcd. Resign checks the key's revision, and each turn at the mutex has a lease of its own.
		repeat(func() { lockOnce(ctx, client, func(token int64) { locked.use(t, token) }) })
		repeat(func() { leadOnce(ctx, session, func(token int64) { elected.use(t, token) }) })
		repeat(func() {
			if _, err := concurrency.NewSTM(client, transfer, concurrency.WithAbortContext(ctx)); err == nil {
				transfers.Add(1)
			}
		})
	}
	c.injectFaults(nil)
	for name, count := range map[string]*atomic.Int64{"locks": &locked.uses, "terms": &elected.uses, "transfers": &transfers} {
		want := count.Load() + 20
		await(t, name+" continue", func() error { return expect(count.Load() >= want, count.Load()) })
		t.Log(count.Load(), name)
	}
	for _, session := range sessions {
		check(t, session.Ctx().Err())
	}
	accounts, err := c.clients[0].Get(ctx, "account/", clientv3.WithPrefix())
	check(t, err)
	sum := 0
	for _, kv := range accounts.Kvs {
		sum += balance(string(kv.Value))
	}
	if sum != 0 {
		t.Errorf("got the sum %d of %v, want 0", sum, accounts.Kvs)
	}
}

func lockOnce(ctx context.Context, client *clientv3.Client, use func(token int64)) {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(20), concurrency.WithContext(ctx))
	if err != nil {
		return
	}
	defer session.Close()
	if m := concurrency.NewMutex(session, "mutex"); m.Lock(ctx) == nil {
		use(m.Header().Revision)
		_ = m.Unlock(ctx) // The end of the session unlocks too.
	}
}

func leadOnce(ctx context.Context, session *concurrency.Session, use func(token int64)) {
	e := concurrency.NewElection(session, "election")
	if e.Campaign(ctx, "candidate") != nil {
		return
	}
	key, revision := e.Key(), e.Rev()
	use(revision)
	for e.Resign(ctx) != nil && ctx.Err() == nil {
		e = concurrency.ResumeElection(session, "election", key, revision)
	}
}

func transfer(s concurrency.STM) error {
	for _, amount := range []int{-1, 1} {
		account := fmt.Sprint("account/", rand.IntN(4))
		s.Put(account, strconv.Itoa(balance(s.Get(account))+amount))
	}
	return nil
}

func balance(value string) int {
	n, _ := strconv.Atoi(value) // A new account has nothing.
	return n
}

func expect[T any](ok bool, got T) error {
	if ok {
		return nil
	}
	return fmt.Errorf("got %v", got)
}

func etcdctl(ctx context.Context, endpoint, args, input string) (string, error) {
	cmd := exec.CommandContext(ctx, "etcdctl", strings.Fields("--command-timeout 30s --endpoints "+endpoint+" "+args)...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// etcdctl copies the keys of an etcd cluster, and its commands work during each fault.
func TestEtcdctl(t *testing.T) {
	c, old := startOarlock(t), startEtcd(t)
	_, err := old.clients[0].Put(t.Context(), "mirrored", "from etcd")
	check(t, err)
	start(t, "etcdctl", "--endpoints", old.endpoints[0], "make-mirror", c.endpoints[0])
	await(t, "the key is mirrored", func() error {
		out, _ := etcdctl(t.Context(), c.endpoints[1], "get mirrored", "")
		return expect(strings.Contains(out, "from etcd"), out)
	})
	c.injectFaults(func(healthy string) {
		for _, step := range []struct{ args, input, want string }{
			{"get mirrored", "", "from etcd"},
			{"put a 1", "", "OK"},
			{"txn", "value(\"a\") = \"1\"\n\nput a 2\n\n\n", "SUCCESS"},
			{"del a --prev-kv", "", "1\na\n2"},
			{"lease grant 60", "", "granted with TTL(60s)"},
			{"lock name echo locked", "", "locked"},
			{"member list", "", "http://" + healthy},
			{"endpoint status", "", "3.7.0"},
			{"endpoint health", "", "is healthy"},
		} {
			if got, err := etcdctl(t.Context(), healthy, step.args, step.input); err != nil || !strings.Contains(got, step.want) {
				t.Errorf("etcdctl %s: got %q, %v, want %q", step.args, got, err, step.want)
			}
		}
	})
}
