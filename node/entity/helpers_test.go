package entity

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/fsm/fsmpb"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
)

type account struct {
	Balance, Rung int
	Note          string `json:",omitempty"`
}

// A script is the body of a handler.
type script func(context.Context, *Entity[account]) error

var (
	errFunds = errors.New("insufficient funds")
	keys     = keyspace.SpaceOf("accounts")
)

func read(context.Context, *Entity[account]) error { return nil }

func add(cents int) script {
	return func(_ context.Context, e *Entity[account]) error {
		e.State.Balance += cents
		if e.State.Balance < 0 {
			return errFunds
		}
		return nil
	}
}

func edit(f func(*Entity[account])) script {
	return func(_ context.Context, e *Entity[account]) error {
		f(e)
		return nil
	}
}

func wakeIn(d time.Duration) script {
	return edit(func(e *Entity[account]) { e.SetAlarm(time.Now().Add(d)) })
}

// A setup describes a rig. The zero value is a single node that serves the kind on its shard.
type setup struct {
	replicas, clients int
	partitions        int   // of the pool; zero selects the shard's owner
	servers           []int // nil means the nodes with replicas
	opts              Options
	shards            int // zero means one
}

// A rig is a cluster in which node 0 owns shard 1. The last node makes the calls. The kind's
// only operation runs a script and returns the state. Its alarm handler counts in account.Rung.
type rig struct {
	*nodetest.Cluster
	setup
	t       *testing.T
	gate    gate // of node 0
	members []member
	log     harness.Log

	mu      sync.Mutex // guards the fields below
	scripts []script
	alarm   script
}

// A gate can also keep one shard from committing and from confirming its lease.
type gate struct {
	harness.Gate
	down atomic.Uint64 // zero for no shard
}

func (g *gate) Propose(ctx context.Context, shard uint64, entry []byte, next func() error) error {
	if shard != 0 && shard == g.down.Load() {
		return raft.ErrNotAppended
	}
	return g.Gate.Propose(ctx, shard, entry, next)
}

func (g *gate) Read(ctx context.Context, shard uint64, next func() error) error {
	if shard != 0 && shard == g.down.Load() {
		return raft.ErrNotAppended
	}
	return g.Gate.Read(ctx, shard, next)
}

type member struct {
	*Kind[account]
	op   *Operation[int, account]
	stop func()
}

func (s setup) run(t *testing.T, f func(*testing.T, *rig)) {
	s.replicas, s.opts.Errors = max(s.replicas, 1), []error{errFunds}
	r := &rig{setup: s, members: make([]member, s.replicas+s.clients), alarm: read}
	o := &nodetest.Options{NoReplicas: s.clients, Log: hclog.Off, Env: func(i int, e *env.Env) {
		if i == 0 {
			e.Raft = &r.gate
		}
	}}
	o.Shards, o.Config = max(s.shards, 1), func(_ int, c *node.Config) { c.Logger = r.log.Logger(hclog.Warn) }
	harness.Run(t, len(r.members), o, func(t *testing.T, c *nodetest.Cluster) {
		r.Cluster, r.t = c, t
		c.AwaitSettled()
		c.PinOwner(1, 0)
		for i := range r.members {
			r.open(i)
		}
		time.Sleep(2 * time.Second) // A pool spreads its partitions.
		f(t, r)
	})
}

// runBoth runs f on the shard's owner and in a pool.
func (s setup) runBoth(t *testing.T, f func(*testing.T, *rig)) {
	for name, partitions := range map[string]int{"Shards": 0, "Pool": cmp.Or(s.partitions, 3)} {
		s := s
		s.partitions = partitions
		t.Run(name, func(t *testing.T) { s.run(t, f) })
	}
}

// open opens the kind on a node that has just started, or whose member was stopped.
func (r *rig) open(i int) {
	o := r.opts
	if r.partitions > 0 {
		o.Pool = must(pool.Open(r.t.Context(), r.Node(i), "p", r.partitions))
		r.t.Cleanup(o.Pool.Close)
	}
	k := must(Open[account](r.t.Context(), r.Node(i), "accounts", &o))
	op := Define(k, "run", func(ctx context.Context, e *Entity[account], number int) (account, error) {
		r.mu.Lock()
		s := r.scripts[number]
		r.mu.Unlock()
		err := s(ctx, e)
		return e.State, err
	})
	k.OnAlarm(func(ctx context.Context, e *Entity[account]) error {
		if due, _ := e.Firing(); time.Now().Before(due) {
			r.t.Errorf("the alarm of %s is %v early", e.Key(), time.Until(due))
		}
		r.mu.Lock()
		s := r.alarm
		r.mu.Unlock()
		e.State.Rung++
		return s(ctx, e)
	})
	r.members[i] = member{Kind: k, op: op}
	if slices.Contains(r.servers, i) || r.servers == nil && i < r.replicas {
		r.members[i].stop = serve(r.t, k)
	}
}

func serve[S any](t *testing.T, k *Kind[S]) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { k.Serve(ctx) }) // stops with ctx
	t.Cleanup(wg.Wait)
	return func() {
		cancel()
		wg.Wait()
	}
}

func (r *rig) onAlarm(s script) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.alarm = s
}

// number returns the request that runs the script.
func (r *rig) number(s script) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.scripts = append(r.scripts, s)
	return len(r.scripts) - 1
}

func (r *rig) client() member     { return r.members[len(r.members)-1] }
func (r *rig) shard() *node.Shard { return r.client().kind.n.ShardAt(1) }

func (r *rig) try(ctx context.Context, key string, s script) error {
	_, err := r.client().op.Call(ctx, key, r.number(s))
	return err
}

func (r *rig) do(key string, s script) account {
	r.t.Helper()
	a, err := r.client().op.Call(harness.Within(r.t, time.Minute), key, r.number(s))
	if err != nil {
		r.t.Error(err)
	}
	return a
}

// start makes a call in the background, and gives it time to reach its handler.
func (r *rig) start(key string, s script) <-chan error {
	result := make(chan error, 1)
	go func() { result <- r.try(harness.Within(r.t, time.Hour), key, s) }() // stops with the call
	time.Sleep(20 * time.Millisecond)
	return result
}

func (r *rig) want(key string, want account) {
	r.t.Helper()
	if got := r.do(key, read); got != want {
		r.t.Errorf("%s: got %+v, want %+v", key, got, want)
	}
}

func (r *rig) info(key string) Info {
	return must(Inspect(r.t.Context(), r.client().kind.n, "accounts", key))
}

func (r *rig) holder(key string) int {
	id := r.info(key).Holder
	return slices.IndexFunc(r.members, func(m member) bool { return m.kind.n.ID() == id })
}

func (r *rig) record(key string) node.Record {
	return must(r.shard().Get(r.t.Context(), keys.State(key)))
}

// stored returns the names of the kind's records, without their common prefix.
func (r *rig) stored() (names []string) {
	for record, err := range must(r.shard().List(r.t.Context(), string(keys), nil)).All() {
		names = append(names, strings.TrimPrefix(must(record, err).Key, string(keys)))
	}
	return names
}

// blockWrites makes node 0 hold back the log entries that write the entity.
func (r *rig) blockWrites(key string) *harness.Breakpoint {
	b := harness.NewBreakpoint()
	r.gate.OnPropose(func(e *fsmpb.Entry, next func() error) error {
		if harness.WritesTo(e, keys.State(key)) {
			b.Block(e)
		}
		return next()
	})
	return b
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func errOf[T any](_ T, err error) error { return err }

const (
	succeeded = "succeeded"
	failed    = "failed"
	refused   = "not done"
	unknown   = "unknown"
)

// expect checks the outcome of a call, and the errors that its error matches.
func expect(t *testing.T, err error, want string, matches ...error) {
	t.Helper()
	got := refused
	switch _, ran := errors.AsType[*call.Error](err); {
	case err == nil:
		got = succeeded
	case errors.Is(err, node.ErrUnknown):
		got = unknown
	case ran:
		got = failed
	}
	if got != want || slices.ContainsFunc(matches, func(target error) bool { return !errors.Is(err, target) }) {
		t.Errorf("got %q (%v), want %q and an error that matches %v", got, err, want, matches)
	}
}

// restore replaces a cluster of one node.
func (r *rig) restore(backup *bytes.Buffer) {
	r.Kill(0)
	r.Restore(0, bytes.NewReader(backup.Bytes()))
	r.Restart(0)
	r.open(0)
}

// await waits for a state without calling the entity.
func (r *rig) await(key string, want account, within time.Duration) {
	r.t.Helper()
	for deadline := time.Now().Add(within); ; time.Sleep(50 * time.Millisecond) {
		if got, err := r.client().Read(r.t.Context(), key); got == want && err == nil {
			return
		} else if time.Now().After(deadline) {
			r.t.Fatalf("%s: got %+v and %v after %v, want %+v", key, got, err, within, want)
		}
	}
}

// send returns a script that sends each of the given scripts to a key.
func (r *rig) send(key string, all ...script) script {
	op := r.client().op
	return func(ctx context.Context, _ *Entity[account]) (err error) {
		for _, s := range all {
			err = cmp.Or(err, op.Send(ctx, key, r.number(s)))
		}
		return err
	}
}

// steps returns a script that runs scripts until the first error.
func steps(all ...script) script {
	return func(ctx context.Context, e *Entity[account]) (err error) {
		for i := 0; i < len(all) && err == nil; i++ {
			err = all[i](ctx, e)
		}
		return err
	}
}

func note(text string) script      { return edit(func(e *Entity[account]) { e.State.Note += text }) }
func sleep(d time.Duration) script { return edit(func(*Entity[account]) { time.Sleep(d) }) }

// failWhile returns a script that fails while the flag is set, and sets the flag.
func failWhile(broken *atomic.Bool) script {
	broken.Store(true)
	return func(context.Context, *Entity[account]) error {
		if broken.Load() {
			return errFunds
		}
		return nil
	}
}
