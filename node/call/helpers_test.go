package call_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
)

const (
	servers = 3 // the nodes that have replicas and handlers
	client  = 3 // the node that has neither
)

// where returns the number of the node that holds a key.
var where = call.Method[string, int]{Name: "where"}

// A rig is a cluster in virtual time, with a target on each node.
type rig struct {
	*nodetest.Cluster
	t       *testing.T
	pooled  bool
	targets [servers + 1]call.Target
	setups  []func(i int) // register the handlers of a node
}

// withTargets runs f once with shards and once with a pool.
func withTargets(t *testing.T, f func(*testing.T, *rig)) {
	t.Parallel()
	for _, kind := range []string{"shards", "pool"} {
		t.Run(kind, func(t *testing.T) { withRig(t, kind == "pool", f) })
	}
}

func withRig(t *testing.T, pooled bool, f func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{Cluster: nodetest.New(t, servers+1, &nodetest.Options{Shards: 3, NoReplicas: 1}), t: t, pooled: pooled}
		r.AwaitSettled()
		for i := range r.targets {
			r.connect(i)
		}
		handle(r, where, func(_ context.Context, i int, _, _ string) (int, error) { return i, nil })
		time.Sleep(2 * time.Second) // A pool spreads its partitions.
		f(t, r)
	})
}

// connect opens the target of a node that has just started.
func (r *rig) connect(i int) {
	r.targets[i] = r.Node(i)
	if r.pooled {
		p, err := pool.Open(r.t.Context(), r.Node(i), "p", 6)
		if err != nil {
			r.t.Fatal(err)
		}
		r.t.Cleanup(p.Close)
		r.targets[i] = p
	}
	for _, setup := range r.setups {
		setup(i)
	}
}

// handle handles a method on every server, and checks that each call begins under a valid hold.
func handle[Req, Resp any](r *rig, m call.Method[Req, Resp], fn func(ctx context.Context, i int, key string, q Req) (Resp, error)) {
	setup := func(i int) {
		_, err := m.Handle(r.targets[i], func(ctx context.Context, key string, q Req) (Resp, error) {
			if err := r.hold(ctx).Check(); err != nil {
				r.t.Errorf("node %d runs %s without a hold: %v", i, m.Name, err)
			}
			return fn(ctx, i, key, q)
		})
		if err != nil {
			r.t.Fatal(err)
		}
	}
	r.setups = append(r.setups, setup)
	for i := range servers {
		setup(i)
	}
}

func (r *rig) hold(ctx context.Context) node.Hold {
	if r.pooled {
		return pool.FromContext(ctx)
	}
	return node.OwnershipOf(ctx)
}

func (r *rig) holder(key string) int {
	r.t.Helper()
	i, err := where.Call(r.t.Context(), r.targets[client], key, "")
	if err != nil {
		r.t.Fatal(err)
	}
	return i
}

// keyOn returns a key that node i holds.
func (r *rig) keyOn(i int) string {
	r.t.Helper()
	for k := range 100 {
		if key := fmt.Sprint("key", k); r.holder(key) == i {
			return key
		}
	}
	r.t.Fatalf("node %d holds no key", i)
	return ""
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// start makes a call in the background.
func start(ctx context.Context, m call.Method[string, int], target call.Target, key, request string) <-chan error {
	result := make(chan error, 1)
	go func() {
		_, err := m.Call(ctx, target, key, request)
		result <- err
	}()
	return result
}

const (
	done    = "done"
	notDone = "not done"
	unknown = "unknown"
)

// expect checks the outcome of a call, and the errors that its error matches.
func expect(t *testing.T, err error, want string, matches ...error) {
	t.Helper()
	got := notDone
	_, ran := errors.AsType[*call.Error](err)
	if errors.Is(err, node.ErrUnknown) {
		got = unknown
	} else if ran || err == nil {
		got = done
	}
	if got != want || slices.ContainsFunc(matches, func(target error) bool { return !errors.Is(err, target) }) {
		t.Errorf("got %q (%v), want %q and an error that matches %v", got, err, want, matches)
	}
}
