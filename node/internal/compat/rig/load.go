package rig

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node/internal/compat/worker/protocol"
)

const (
	pause          = 20 * time.Millisecond // between two operations of a client
	progressRounds = 12                    // successes of each client that count as progress
	contendedKeys  = 8                     // counters and locks that the clients share
	longValue      = 1024                  // bytes; format 2 stores such a value separately
)

// A Load is a set of clients that write records, add to counters, run jobs and contend for locks
// through every node, until Verify.
type Load struct {
	c         *Cluster
	stop      func()
	successes []*atomic.Int64 // by client

	mu      sync.Mutex        // guards the maps
	records map[string]string // acknowledged writes
	jobs    map[string]string // the first result seen of each job
	added   map[string]int    // acknowledged increments of each counter
	unknown map[string]int    // increments with an unknown outcome
	tokens  map[string]uint64 // the highest token seen of each lock
	ownerOf map[string]uint64 // the highest ownership token seen of each key's shard
}

// StartLoad starts one client of each kind for each node.
func (c *Cluster) StartLoad() *Load {
	l := &Load{
		c: c, records: map[string]string{}, jobs: map[string]string{}, added: map[string]int{},
		unknown: map[string]int{}, tokens: map[string]uint64{}, ownerOf: map[string]uint64{},
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	var clients sync.WaitGroup
	l.stop = func() { cancel(); clients.Wait() }
	c.t.Cleanup(l.stop)
	for i := range c.Len() {
		for _, operation := range []func(i, round int) bool{l.put, l.add, l.job, l.lock, l.owner} {
			successes := new(atomic.Int64)
			l.successes = append(l.successes, successes)
			clients.Go(func() { // stops with ctx
				for round := 0; ctx.Err() == nil; round++ {
					if operation(i, round) {
						successes.Add(1)
					}
					time.Sleep(pause)
				}
			})
		}
	}
	return l
}

// AwaitProgress waits until every client has completed several more operations.
func (l *Load) AwaitProgress() {
	l.c.t.Helper()
	var before []int64
	for _, s := range l.successes {
		before = append(before, s.Load())
	}
	for k, s := range l.successes {
		l.c.Await(fmt.Sprintf("client %d makes progress", k), func() bool { return s.Load() >= before[k]+progressRounds })
	}
}

// Verify stops the load. It checks that every acknowledged write is there, that no increment was
// lost or applied twice, and that no completed job runs again. All nodes must be running.
func (l *Load) Verify() {
	c := l.c
	c.t.Helper()
	l.stop()
	calls := 0
	ask := func(op, key string) string {
		calls++
		return c.Must(calls%c.Len(), protocol.Request{Op: op, Key: key, Value: "ran again"}).Value
	}
	for key, want := range l.records {
		if got := ask("get", key); got != want {
			c.t.Fatalf("record %s: got %q, want %q", key, got, want)
		}
	}
	for name, want := range l.jobs {
		if got := ask("job", name); got != want {
			c.t.Fatalf("job %s: got result %q, want %q", name, got, want)
		}
	}
	for key, low := range l.added {
		got, err := strconv.Atoi(ask("get", key))
		if high := low + l.unknown[key]; err != nil || got < low || got > high {
			c.t.Errorf("counter %s: got %d, %v, want %d to %d", key, got, err, low, high)
		}
	}
	c.t.Logf("verified %d records, %d jobs and %d counters", len(l.records), len(l.jobs), len(l.added))
}

// do sends a request. Only the errors that a restart can cause are allowed.
func (l *Load) do(i int, q protocol.Request) protocol.Reply {
	r := l.c.Do(i, q)
	if r.Kind == protocol.Failed {
		l.c.t.Errorf("node %d: %s %s: %s", i, q.Op, q.Key, r.Err)
	}
	return r
}

func (l *Load) put(i, round int) bool {
	key, value := fmt.Sprintf("record/%d/%d", i, round), fmt.Sprint("value ", i, round)
	value += strings.Repeat(".", round%2*longValue)
	if l.do(i, protocol.Request{Op: "put", Key: key, Value: value}).Kind != "" {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.records[key] = value
	return true
}

func (l *Load) add(i, round int) bool {
	key := fmt.Sprint("counter/", round%contendedKeys)
	r := l.do(i, protocol.Request{Op: "add", Key: key})
	l.mu.Lock()
	defer l.mu.Unlock()
	switch r.Kind {
	case "":
		l.added[key]++
	case protocol.Unknown:
		l.unknown[key]++
	}
	return r.Kind == ""
}

// job has every node run the same jobs. All must get the result of the same run.
func (l *Load) job(i, round int) bool {
	name := fmt.Sprint("job/", round)
	r := l.do(i, protocol.Request{Op: "job", Key: name, Value: fmt.Sprint("run by node ", i)})
	if r.Kind != "" {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if first, ok := l.jobs[name]; ok && first != r.Value {
		l.c.t.Errorf("job %s completed twice: %q and %q", name, first, r.Value)
	}
	l.jobs[name] = r.Value
	return true
}

func (l *Load) lock(i, round int) bool {
	name := fmt.Sprint("lock/", round%contendedKeys)
	r := l.rising(i, protocol.Request{Op: "lock", Key: name, Wait: time.Second}, l.tokens, 1)
	return r.Kind == "" && l.do(i, protocol.Request{Op: "unlock", Key: name, Token: r.Number}).Kind == ""
}

func (l *Load) owner(i, round int) bool {
	return l.rising(i, protocol.Request{Op: "owner", Key: fmt.Sprint(round % contendedKeys)}, l.ownerOf, 0).Kind == ""
}

// rising sends a request that returns a token. The token must exceed, by at least step, every token
// that was returned for the key before the request began.
func (l *Load) rising(i int, q protocol.Request, highest map[string]uint64, step uint64) protocol.Reply {
	l.mu.Lock()
	before := highest[q.Key]
	l.mu.Unlock()
	r := l.do(i, q)
	if r.Kind != "" {
		return r
	}
	if r.Number < before+step {
		l.c.t.Errorf("node %d: %s %s: got token %d after %d", i, q.Op, q.Key, r.Number, before)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	highest[q.Key] = max(highest[q.Key], r.Number)
	return r
}
