package task_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/task"
)

// A ledger is a table of events for each key, and knows nothing of the records of wake-ups. A call of its
// function handles only the events that were there when the call began, and only if the call is not stopped.
type ledger struct {
	*fleet
	client int // a node without replicas, which runs no tasks

	mu      sync.Mutex // guards the fields below
	takes   time.Duration
	failure error          // the result of each call
	added   map[string]int // events
	woken   map[string]int // the events that were added before a Wake that has succeeded
	handled map[string]int
	calls   map[string]int
}

// wakePlacements are the ways in which a key can run.
func wakePlacements() map[string]wakePlacement {
	return map[string]wakePlacement{
		"Shards": {}, "Pool": {pool: "workers"}, "PerKey": {pool: perKey},
		"OnDemand": {onDemand: true}, "PoolOnDemand": {pool: "workers", onDemand: true},
	}
}

type wakePlacement struct {
	pool     string
	onDemand bool
}

// withLedgers runs a test in each placement, once the keys have settled.
func withLedgers(t *testing.T, keys []string, test func(*testing.T, *ledger)) {
	t.Parallel()
	for name, p := range wakePlacements() {
		t.Run(name, func(t *testing.T) {
			withFleet(t, p.pool, func(t *testing.T, f *fleet) {
				f.opts.OnDemand = p.onDemand
				l := newLedger(f)
				l.client = harness.AddClient(f.Cluster)
				f.startAllBut(l.client)
				l.keep(keys...)
				test(t, l)
			})
		})
	}
}

// withOneLedger runs a test on one node with one shard.
func withOneLedger(t *testing.T, opts task.Options, test func(*testing.T, *ledger)) {
	withCluster(t, 1, &nodetest.Options{Shards: 1}, "", func(t *testing.T, f *fleet) {
		f.opts = opts
		l := newLedger(f)
		f.start(0)
		test(t, l)
	})
}

func newLedger(f *fleet) *ledger {
	l := &ledger{fleet: f, added: map[string]int{}, woken: map[string]int{}, handled: map[string]int{}, calls: map[string]int{}}
	f.work = l.handle
	f.woken = true
	return l
}

func (f *fleet) startAllBut(client int) {
	for _, i := range harness.Others(f.Cluster, client) {
		f.start(i)
	}
	f.open(client)
	time.Sleep(5 * time.Second)
}

// keep adds keys to the set, unless they can run on demand.
func (l *ledger) keep(keys ...string) {
	if !l.opts.OnDemand {
		for _, key := range keys {
			l.put(key, "v")
			l.Await("the first call for "+key, func() bool { return l.callsOf(key) > 0 })
		}
	}
}

func (l *ledger) handle(ctx context.Context, t *task.Task[string]) error {
	l.mu.Lock()
	l.calls[t.Key]++
	seen := l.added[t.Key]
	takes := l.takes
	l.mu.Unlock()
	select {
	case <-time.After(takes):
	case <-ctx.Done():
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failure == nil && ctx.Err() == nil && t.Check() == nil {
		l.handled[t.Key] = max(l.handled[t.Key], seen)
	}
	return l.failure
}

// behave sets the duration and the result of the calls.
func (l *ledger) behave(takes time.Duration, failure error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.takes = takes
	l.failure = failure
}

// tryPost adds an event, and wakes its key through node i.
func (l *ledger) tryPost(ctx context.Context, i int, key string) error {
	l.mu.Lock()
	l.added[key]++
	event := l.added[key]
	l.mu.Unlock()
	if err := l.at(i).set.Wake(ctx, key); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.woken[key] = max(l.woken[key], event)
	return nil
}

func (l *ledger) post(keys ...string) {
	l.t.Helper()
	for _, key := range keys {
		must(l.t, l.tryPost(l.t.Context(), l.client, key))
	}
}

func (l *ledger) callsOf(key string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.calls[key]
}

func (l *ledger) waiting() (keys []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, event := range l.woken {
		if l.handled[key] < event {
			keys = append(keys, key)
		}
	}
	return keys
}

func (l *ledger) wantHandled(within time.Duration) {
	l.t.Helper()
	for deadline := time.Now().Add(within); len(l.waiting()) > 0; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			l.t.Fatalf("after %v, the events of %q still wait", within, l.waiting())
		}
	}
}

// wantNoCall fails if the function is called for a key during a step or in the second after it.
func (l *ledger) wantNoCall(what, key string, step func()) {
	l.t.Helper()
	before := l.callsOf(key)
	step()
	time.Sleep(time.Second)
	if got := l.callsOf(key) - before; got != 0 {
		l.t.Errorf("%s: got %d calls for %s, want none", what, got, key)
	}
}

// wantRecords checks the number of stored wake-ups, once the answered wake-ups have had time to be deleted.
func (l *ledger) wantRecords(what string, want int) {
	l.t.Helper()
	time.Sleep(time.Second)
	if got := l.records(); got != want {
		l.t.Errorf("%s: got %d stored wake-ups, want %d", what, got, want)
	}
}

func (l *ledger) records() (count int) {
	l.t.Helper()
	for shard := range l.Node(l.client).Shards() {
		listing, err := shard.List(l.t.Context(), keyspace.TaskWakes("tenants"), nil)
		must(l.t, err)
		for _, err := range listing.All() {
			must(l.t, err)
			count++
		}
	}
	return count
}

// writesDuring counts the revisions of the first shard.
func (l *ledger) writesDuring(step func()) int {
	revision := func() node.Revision { return harness.MustPut(l.t, l.Node(l.client).ShardAt(1), "probe", "") }
	before := revision()
	step()
	return int(revision()-before) - 1
}

// lastRun returns the run of the key's latest call.
func (f *fleet) lastRun(key string) *taskRun {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.runs[key][len(f.runs[key])-1]
}

// valuesSince returns the values of a key's calls, without the first calls.
func (f *fleet) valuesSince(key string, first int) (values []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range f.runs[key][first:] {
		values = append(values, r.Value)
	}
	return values
}
