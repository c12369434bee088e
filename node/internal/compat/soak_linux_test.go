//go:build integration

package compat_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/internal/compat/rig"
	"github.com/oarlock/oarlock/node/internal/compat/worker/bank"
	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

const (
	soakKeys   = 8 // few keys, so that the state stays the same size
	minPeriods = 8 // each has a kill, and ends with a sample of the resources in use
)

// A service that uses all packages runs in three busy processes with 5 ms syncs. It is upgraded from
// the newest release, and nodes 1 and 2 are then killed in turn. Its sums hold, and the resources of
// node 0 level off. OARLOCK_SOAK is the duration, such as 20m.
func TestSoak(t *testing.T) {
	text := os.Getenv("OARLOCK_SOAK")
	if text == "" {
		t.Skip("set OARLOCK_SOAK=20m to run the soak")
	}
	length, err := time.ParseDuration(text)
	must(t, err)
	release, tree := rig.BuildRelease(t, "soak"), rig.BuildTree(t, "soak")
	s := &soak{
		config: rig.Config{"Shards": 4, "SessionTTL": 0, "History": 500, "Secret": node.GenerateSecret()},
		tried:  map[string]int{}, done: map[string]int{}, succeeded: map[client]time.Time{},
	}
	s.packageUser = packageUser{t: t, c: rig.New(t, 3, release, s.config), start: time.Now().Truncate(time.Second)}
	for i := range s.c.Len() {
		s.startClients(i)
	}
	for i := range s.c.Len() {
		s.restart(i, s.c.Stop, tree)
	}
	s.upgraded.Store(true)

	var samples []protocol.Usage
	for left := max(minPeriods, int(length/time.Minute)); left > 0; left-- {
		s.restart(1+left%2, s.c.Kill, tree)
		time.Sleep(time.Until(s.start.Add(length)) / time.Duration(left))
		u := current[protocol.Usage](s, 0, "usage", "")
		samples = append(samples, u)
		t.Logf("after %v: %d goroutines, %d descriptors, heap %d KiB, resident %d KiB",
			time.Since(s.start).Round(time.Second), u.Goroutines, u.Descriptors, u.HeapKiB, u.ResidentKiB)
	}
	t.Logf("first %s\nlast %s", samples[0].Stacks, samples[len(samples)-1].Stacks)
	s.awaitProgress()
	for _, stop := range s.stopClients {
		stop()
	}
	s.checkSchedule()
	s.checkSums()
	for _, leak := range leaks(samples) {
		t.Error(leak)
	}
}

// leaks describes each resource that stays, for the last quarter of the samples, more than a tenth
// above its peak in the first half.
func leaks(samples []protocol.Usage) (found []string) {
	check := func(name string, allowance int, of func(protocol.Usage) int) {
		var used []int
		for _, u := range samples {
			used = append(used, of(u))
		}
		early, late := slices.Max(used[:len(used)/2]), slices.Min(used[len(used)*3/4:])
		if limit := early + early/10 + allowance; late > limit {
			found = append(found, fmt.Sprintf("%s rose from %d to %d, want at most %d", name, early, late, limit))
		}
	}
	check("goroutines", 0, func(u protocol.Usage) int { return u.Goroutines })
	check("descriptors", 0, func(u protocol.Usage) int { return u.Descriptors })
	check("heap KiB", 2<<10, func(u protocol.Usage) int { return u.HeapKiB })          // Buffers come and go.
	check("resident KiB", 32<<10, func(u protocol.Usage) int { return u.ResidentKiB }) // Pebble's cache fills slowly.
	return found
}

// Steady growth is a leak. A warm-up and a single peak are not.
func TestLeaks(t *testing.T) {
	for series, want := range map[[minPeriods]int]int{
		{50, 55, 60, 65, 70, 75, 80, 85}: 4,
		{10, 30, 50, 60, 61, 62, 62, 62}: 0,
		{50, 50, 50, 50, 50, 50, 50, 99}: 0,
	} {
		var samples []protocol.Usage
		for _, n := range series {
			samples = append(samples, protocol.Usage{HeapKiB: n << 10, ResidentKiB: n << 12, Goroutines: n, Descriptors: n})
		}
		if got := leaks(samples); len(got) != want {
			t.Errorf("%v: got %q, want %d leaks", series, got, want)
		}
	}
}

// A soak is the clients of the service, and what they have seen.
type soak struct {
	packageUser
	config      rig.Config
	stopClients [3]func()
	ids         sync.Map
	upgraded    atomic.Bool // all nodes run the working tree

	mu          sync.Mutex           // guards the maps below
	tried, done map[string]int       // by key: requests that may have taken effect, and those that have
	succeeded   map[client]time.Time // when each client last succeeded
}

// A client repeats one of the soakRequests on one node.
type client struct{ node, request int }

// soakRequests returns one request for each client of a node.
func soakRequests(round int) []protocol.Request {
	key := fmt.Sprint(round % soakKeys)
	return []protocol.Request{
		changeEntity(bank.OnShards, key, "", bank.Change{Amount: 1}),
		changeEntity(bank.InPool, key, "", bank.Change{Amount: 1}),
		{Op: "pay", Key: "paid/" + key, Count: 1},
		{Op: "add", Key: "added/" + key},
		{Op: "call", Key: "called/" + key},
		{Op: "lock", Key: "lock/" + key, Wait: time.Second},
		{Op: "put", Key: "expiring/" + key, TTL: time.Second},
		{Op: "id", Key: sequenceName, Count: 1},
		{Op: "count-down", Key: latchName, Count: soakKeys, Value: key},
		{Op: "allow", Key: key},
		{Op: "count", Key: "counted/" + key},
		{Op: "discover", Key: serviceName},
		{Op: "observe"},
	}
}

func (s *soak) restart(i int, stop func(int), binary string) {
	s.awaitProgress()
	stop(i)
	s.stopClients[i]()
	s.c.Start(i, binary, s.config)
	s.c.AwaitReady()
	s.startClients(i)
}

func (s *soak) startClients(i int) {
	s.begin(i)
	s.c.Must(i, protocol.Request{Op: "open-soak"})
	ctx, cancel := context.WithCancel(s.t.Context())
	var clients sync.WaitGroup
	for k := range soakRequests(0) {
		clients.Go(func() { // stops with ctx
			for round := 0; ctx.Err() == nil; round++ {
				s.send(client{i, k}, round)
				time.Sleep(300 * time.Millisecond)
			}
		})
	}
	s.stopClients[i] = func() { cancel(); clients.Wait() }
	s.t.Cleanup(s.stopClients[i])
}

func (s *soak) send(c client, round int) {
	i, q := c.node, soakRequests(round)[c.request]
	// A counter is kept in memory, so a node that is stopped may lose its latest additions.
	durable := q.Op != "count" || i == 0 && s.upgraded.Load()
	r := s.c.Do(i, q)
	switch {
	case r.Kind == protocol.Failed:
		s.t.Logf("node %d: %s %s: %s", i, q.Op, q.Key, r.Err)
	case r.Kind == "" && q.Op == "lock":
		s.c.Do(i, protocol.Request{Op: "unlock", Key: q.Key, Token: r.Number})
	case r.Kind == "" && q.Op == "id":
		if _, repeated := s.ids.LoadOrStore(r.Number, nil); repeated {
			s.t.Errorf("node %d got the ID %d again", i, r.Number)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch r.Kind {
	case "":
		s.tried[q.Key]++
		if durable {
			s.done[q.Key]++
		}
		s.succeeded[c] = time.Now()
	case protocol.Unknown, protocol.Failed: // A call's handler may fail after its write.
		s.tried[q.Key]++
	}
}

// awaitProgress waits until every client has succeeded again.
func (s *soak) awaitProgress() {
	began := time.Now()
	for i := range s.c.Len() {
		for k, q := range soakRequests(0) {
			s.c.Await(fmt.Sprintf("%s succeeds on node %d", q.Op, i), func() bool {
				s.mu.Lock()
				defer s.mu.Unlock()
				return s.succeeded[client{i, k}].After(began)
			})
		}
	}
}

// checkSums checks that each acknowledged increment counts once, and any other at most once.
func (s *soak) checkSums() {
	for round := range soakKeys {
		for _, q := range soakRequests(round) {
			got, low, high := 0, s.done[q.Key], s.tried[q.Key]
			switch q.Op {
			case "change-entity":
				got = current[bank.Account](s, 0, q.Op, q.Key).Balance
			case "add", "call":
				got = current[int](s, 0, "get", q.Key)
			case "pay":
				got = s.awaitPayments(q.Key)
			case "count":
				if time.Since(s.start) > 55*time.Minute {
					continue // The counter forgets additions after an hour.
				}
				got = s.awaitCounter(q.Key)
			default:
				continue
			}
			if got < low || got > high {
				s.t.Errorf("%s: got the sum %d, want %d to %d", q.Key, got, low, high)
			} else {
				s.t.Logf("%s: the sum %d is within %d to %d", q.Key, got, low, high)
			}
		}
	}
}

// awaitPayments returns the sum of a payer's messages, once exactly that sum has arrived.
func (s *soak) awaitPayments(key string) (paid int) {
	s.c.Await("each message of "+key+" has arrived once", func() bool {
		paid = current[int](s, 0, "pay", key) // pays nothing
		return paid == current[bank.Account](s, 0, "change-entity", bank.InPool+"/"+key).Balance
	})
	return paid
}

// awaitCounter returns the value of a CRDT counter, once all nodes agree on it.
func (s *soak) awaitCounter(key string) (sum int) {
	s.c.Await("all nodes agree on "+key, func() bool {
		sum = current[int](s, 0, "counter", key)
		return sum == current[int](s, 1, "counter", key) && sum == current[int](s, 2, "counter", key)
	})
	return sum
}

func (s *soak) checkSchedule() {
	ended := time.Now()
	got := await(s.t, s.c, 0, "schedule", scheduleName, func(c cron.Status) bool { return c.Last.After(ended) })
	if want := int64(got.Last.Sub(s.start) / time.Second); got.Completed != want {
		s.t.Errorf("got %d completed runs, want %d, one for each due time", got.Completed, want)
	}
}

// current returns the first successful reply of node i.
func current[T any](s *soak, i int, op, key string) T {
	s.t.Helper()
	return await(s.t, s.c, i, op, key, func(T) bool { return true })
}
