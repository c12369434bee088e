//go:build integration

package sick_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

var (
	errPassword     = errors.New("wrong password hunter2")
	errNoConnection = errors.New("too many connections")
	errCooldown     = errors.New("the slot is still in use")
	// errFinish makes a run of a workRig return nil.
	errFinish = errors.New("finish")
)

// A workPlacement says how a workRig runs its keys.
type workPlacement string

const (
	onShards      workPlacement = "Shards"
	inPool        workPlacement = "Pool"
	perKey        workPlacement = "PerKey"
	perKeyClients workPlacement = "PerKeyDiskless"
	ownShards     workPlacement = "Own"
	ownPartitions workPlacement = "PoolOwnDiskless"
)

func taskPlacements() []workPlacement {
	return []workPlacement{onShards, inPool, perKey, perKeyClients}
}

func allPlacements() []workPlacement { return append(taskPlacements(), ownShards, ownPartitions) }

// A workFault returns the result of a run that begins, or nil if the run lasts.
type workFault func(node int, key string) error

func brokenOn(nodes ...int) workFault {
	return func(i int, _ string) error {
		if slices.Contains(nodes, i) {
			return errPassword
		}
		return nil
	}
}

func brokenEverywhere(int, string) error { return errPassword }

func badKeys(keys ...string) workFault {
	return func(_ int, key string) error {
		if slices.Contains(keys, key) {
			return errPassword
		}
		return nil
	}
}

// A workRig runs one set on its workers, by default four, and records where its keys work.
type workRig struct {
	*nodetest.Cluster
	t         *testing.T
	placement workPlacement
	workers   []int
	keys      int
	opts      task.Options
	sets      map[int]*task.Set[int]
	pools     map[int]*pool.Pool
	// beside adds a second set, or a second callback, that always works.
	beside bool

	mu      sync.Mutex // guards the fields below
	fault   workFault
	timeout time.Duration  // before a run fails
	holder  map[string]int // of each key's latest run
	working map[string]context.CancelCauseFunc
	limits  workLimits
	stopped map[string]time.Time // when each key last stopped working
	moves   int
	stops   int // of runs that worked
}

// workLimits are the limits of the database that a workRig's runs connect to.
type workLimits struct {
	capacity  int           // connections of each process, or 0 for any number
	collapses bool          // an attempt beyond the capacity fails all runs of the process
	cooldown  time.Duration // for which a key cannot reconnect after a stop
}

// placementsToRun returns all placements in the nightly run, and otherwise the usual placements.
func placementsToRun(all []workPlacement, usual ...workPlacement) []workPlacement {
	if os.Getenv("OARLOCK_NIGHTLY") == "" {
		return usual
	}
	return all
}

func inPlacements(t *testing.T, all []workPlacement, usual workPlacement, test func(*testing.T, *workRig)) {
	t.Parallel()
	for _, p := range placementsToRun(all, usual) {
		t.Run(string(p), func(t *testing.T) { withWorkRig(t, p, nil, test) })
	}
}

func newWorkRig(p workPlacement) *workRig {
	return &workRig{
		placement: p, workers: []int{0, 1, 2, 3}, keys: 24, sets: map[int]*task.Set[int]{},
		fault: brokenOn(), holder: map[string]int{}, working: map[string]context.CancelCauseFunc{},
		stopped: map[string]time.Time{}, pools: map[int]*pool.Pool{},
	}
}

func withWorkRig(t *testing.T, p workPlacement, change func(*node.Config), test func(*testing.T, *workRig)) {
	withWorkers(t, p, 4, change, test)
}

func withWorkers(t *testing.T, p workPlacement, count int, change func(*node.Config), test func(*testing.T, *workRig)) {
	r := newWorkRig(p)
	o := &nodetest.Options{Shards: 1, Config: func(_ int, c *node.Config) {
		if c.NoReplicas {
			c.Dir = ""
		}
		if change != nil {
			change(c)
		}
	}}
	first := 0
	switch p {
	case onShards:
		o.Shards = count
	case ownShards:
		o.Shards, r.keys = count, count
	case perKeyClients, ownPartitions:
		o.NoReplicas, first = count, 1
	case inPool, perKey:
	}
	r.workers = nil
	for i := range count {
		r.workers = append(r.workers, first+i)
	}
	harness.Run(t, first+count, o, func(t *testing.T, c *nodetest.Cluster) {
		r.Cluster, r.t = c, t
		test(t, r)
	})
}

func (r *workRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// startAll starts the workers and adds the keys, which are the numbers from 0.
func (r *workRig) startAll() {
	for _, i := range r.workers {
		r.start(i)
	}
	for k := 0; k < r.keys && len(r.sets) > 0; k++ {
		r.must(r.sets[1].Put(r.t.Context(), fmt.Sprint(k), 0))
	}
}

// warmUp starts the workers, waits until their runs have lasted, and resets the counts.
func (r *workRig) warmUp() {
	r.startAll()
	time.Sleep(15 * time.Second)
	r.takeCounts()
}

func untilStopped[T any](ctx context.Context, _ T) error {
	<-ctx.Done()
	return nil
}

// start starts a worker. Its goroutines stop with the node.
func (r *workRig) start(i int) {
	ctx, n, opts := r.t.Context(), r.Node(i), r.opts
	opts.PerKey = r.placement == perKey || r.placement == perKeyClients
	if partitions := map[workPlacement]int{inPool: 8, ownPartitions: r.keys}[r.placement]; partitions > 0 {
		p, err := pool.Open(ctx, n, "tenants", partitions)
		r.must(err)
		opts.Pool, r.pools[i] = p, p
	}
	switch r.placement {
	case ownShards:
		go n.Own(ctx, nil, func(ctx context.Context, o node.Ownership) error { return r.run(ctx, i, fmt.Sprint(o.Shard().ID()-1)) })
		if r.beside {
			go n.Own(ctx, nil, untilStopped)
		}
	case ownPartitions:
		go opts.Pool.Own(ctx, nil, func(ctx context.Context, p *pool.Partition) error { return r.run(ctx, i, fmt.Sprint(p.Index())) })
		if r.beside {
			go opts.Pool.Serve(ctx, untilStopped)
		}
	default:
		set, err := task.Open[int](ctx, n, "tenants", &opts)
		r.must(err)
		r.sets[i] = set
		go set.Run(ctx, func(ctx context.Context, t *task.Task[int]) error { return r.run(ctx, i, t.Key) })
		if r.beside {
			r.startOtherSet(n, &opts)
		}
	}
}

func (r *workRig) startOtherSet(n *node.Node, opts *task.Options) {
	set, err := task.Open[int](r.t.Context(), n, "others", opts)
	r.must(err)
	for k := range 2 * r.keys {
		r.must(set.Put(r.t.Context(), fmt.Sprint(k), 0))
	}
	go set.Run(r.t.Context(), untilStopped) // Stops with the node.
}

func (r *workRig) run(ctx context.Context, i int, key string) error {
	connected, disconnect := context.WithCancelCause(ctx)
	defer disconnect(nil)
	r.mu.Lock()
	if last, ok := r.holder[key]; ok && last != i {
		r.moves++
	}
	r.holder[key] = i
	err, timeout := r.fault(i, key), r.timeout
	if err == nil {
		err = r.checkLimitsLocked(i, key)
	}
	if err == nil {
		r.working[key] = disconnect
	}
	r.mu.Unlock()
	if errors.Is(err, errFinish) {
		return nil
	}
	if err != nil {
		syncx.Sleep(ctx, timeout)
		return err
	}
	<-connected.Done()
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.working, key)
	r.stopped[key] = time.Now()
	if ctx.Err() != nil {
		r.stops++
	}
	return context.Cause(connected)
}

func (r *workRig) checkLimitsLocked(i int, key string) error {
	if time.Since(r.stopped[key]) < r.limits.cooldown {
		return errCooldown
	}
	connected := r.workingOnLocked(i)
	if r.limits.capacity == 0 || len(connected) < r.limits.capacity {
		return nil
	}
	if r.limits.collapses {
		for _, other := range connected {
			r.working[other](errNoConnection)
		}
	}
	return errNoConnection
}

func (r *workRig) setLimits(l workLimits) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.limits = l
}

// addWorker starts a further worker.
func (r *workRig) addWorker() int {
	i := r.Add(func(c *node.Config) {
		if r.placement == perKeyClients || r.placement == ownPartitions {
			c.NoReplicas, c.Dir = true, ""
		}
	})
	r.workers = append(r.workers, i)
	r.start(i)
	return i
}

// crash kills a worker, and starts it again.
func (r *workRig) crash(i int) {
	r.Kill(i)
	r.Restart(i)
	r.start(i)
}

// setFault changes the results of new runs.
func (r *workRig) setFault(f workFault) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fault = f
}

// disconnect fails the working runs that f selects.
func (r *workRig) disconnect(f workFault) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for key, fail := range r.working {
		if err := f(r.holder[key], key); err != nil {
			fail(err)
		}
	}
}

// inflict applies a fault to new and to working runs.
func (r *workRig) inflict(f workFault) {
	r.setFault(f)
	r.disconnect(f)
}

// workingOn returns the keys that work on the given nodes.
func (r *workRig) workingOn(nodes ...int) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.workingOnLocked(nodes...)
}

func (r *workRig) workingOnLocked(nodes ...int) (keys []string) {
	for key := range r.working {
		if slices.Contains(nodes, r.holder[key]) {
			keys = append(keys, key)
		}
	}
	return keys
}

func (r *workRig) allWork() bool { return len(r.workingOn(r.workers...)) == r.keys }

// busiest returns the worker with the most working keys.
func (r *workRig) busiest() int {
	return slices.MaxFunc(r.workers, func(a, b int) int { return len(r.workingOn(a)) - len(r.workingOn(b)) })
}

func (r *workRig) takeCounts() (moves, stops int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	moves, stops = r.moves, r.stops
	r.moves, r.stops = 0, 0
	return moves, stops
}

// within waits until a condition holds.
func (r *workRig) within(limit time.Duration, what string, holds func() bool) {
	r.t.Helper()
	began := time.Now()
	for !holds() {
		if time.Since(began) > limit {
			r.t.Fatalf("waited %v until %s", limit, what)
		}
		time.Sleep(250 * time.Millisecond)
	}
	r.t.Logf("%s after %v", what, time.Since(began).Round(time.Second/10))
}

func (r *workRig) awaitUnfit(i int) {
	r.t.Helper()
	r.within(50*time.Second, "the node is unfit", func() bool { return r.Node(i).Unfit() == node.UnfitWork })
}

// wantCalm checks for a time that all nodes stay fit, that no working run is stopped, and that few keys move.
func (r *workRig) wantCalm(d time.Duration, maxMoves int) {
	r.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
		for _, i := range r.workers {
			if reason := r.Node(i).Unfit(); reason != "" {
				r.t.Fatalf("node %d is unfit: %s", i, reason)
			}
		}
	}
	if moves, stops := r.takeCounts(); moves > maxMoves || stops > 0 {
		r.t.Errorf("got %d moves and %d stops of working runs, want at most %d moves and no stop", moves, stops, maxMoves)
	}
}

func (r *workRig) passes(i int, probe string) bool {
	return harness.Probe(r.Node(i), probe).Code == http.StatusOK
}

func (r *workRig) wantAllReady() {
	r.t.Helper()
	for _, i := range r.workers {
		if w := harness.Probe(r.Node(i), "/readyz"); w.Code != http.StatusOK {
			r.t.Errorf("node %d is not ready: %s", i, w.Body)
		}
	}
}

// wantHalted checks for a time that only /livez passes.
func (r *workRig) wantHalted(i int, d time.Duration) {
	r.t.Helper()
	for began := time.Now(); time.Since(began) < d; time.Sleep(100*time.Millisecond + time.Since(began)/10) {
		if r.passes(i, "/readyz") || r.passes(i, "/startupz") || !r.passes(i, "/livez") {
			r.t.Fatalf("the rollout goes on after %v, or /livez fails", time.Since(began))
		}
	}
	text := harness.Probe(r.Node(i), "/readyz").Body.String()
	named := strings.Contains(text, "tenants") || r.placement == ownShards && strings.Contains(text, "Own")
	if !named || strings.Contains(text, "hunter2") {
		r.t.Errorf("/readyz says %q, want the set without the error", text)
	}
}

// wantHealth checks that work is the cluster's only problem, or that there is none if problem is empty.
func (r *workRig) wantHealth(problem string) {
	r.t.Helper()
	h, err := r.Node(0).Health(r.t.Context())
	r.must(err)
	want := node.VerdictDegraded
	if problem == "" {
		want = node.VerdictHealthy
	}
	if h.Verdict != want || h.OnlyWorkFails != (problem != "") || !strings.Contains(fmt.Sprint(h.Problems), problem) {
		r.t.Errorf("got %s with %q and OnlyWorkFails %v, want %s with %q", h.Verdict, h.Problems, h.OnlyWorkFails, want, problem)
	}
}

// replace restarts a worker with a release that has the given fault.
func (r *workRig) replace(i int, down time.Duration, f workFault) {
	r.Shutdown(i)
	time.Sleep(down)
	r.setFault(f)
	r.Restart(i)
	r.start(i)
}
