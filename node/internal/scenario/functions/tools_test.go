//go:build integration

package functions_test

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/sweep"
	"github.com/oarlock/oarlock/node/task"
)

const (
	// period is how often each key of a tool is due.
	period = 20 * time.Second
	// units is the number of shards, partitions, schedules and elections. Each of three nodes gets one, so one node
	// has only the bad key.
	units = 3
	// customers is the number of keys of a loop, a task set or a kind of entity.
	customers = 12
)

// serveFunc is the user's function for one key, or for a batch. The keys of a tool are the numbers from 0.
type serveFunc = func(ctx context.Context, keys ...string) error

// A tool is one way to give recurring work to a cluster.
type tool struct {
	name string // of the work; no name is a prefix of another
	kind base.WorkKind
	keys int
	// run is the work of one process. It returns when ctx has ended.
	run func(ctx context.Context, n *node.Node, name string, serve serveFunc) error
	// untimed means that the function has no deadline, so that a hang looks like healthy work.
	untimed bool

	// leftover, if not nil, is what node i of two still does in a release that lacks the work.
	leftover func(ctx context.Context, n *node.Node, name string, i int)
	// Either alert then fires, or whyNoAlert says why the cluster cannot miss the work.
	alert, whyNoAlert string
	// alertOfHelper fires too, because the tool uses further work, which the release also lacks.
	alertOfHelper string
}

func tools() []tool {
	const notRunning = "OarlockWorkNotRunning"
	return []tool{
		{name: "loop", kind: base.WorkLoop, keys: customers, run: serveLoop, alert: "OarlockLoopLate"},
		{name: "poll", kind: base.WorkLoop, keys: customers, run: serveLoopWithEvery, whyNoAlert: "a loop with Every owes no rounds"},
		{name: "batch", kind: base.WorkLoop, keys: customers, run: serveBatches, alert: "OarlockLoopLate"},
		{name: "task", kind: base.WorkTask, keys: customers, run: serveTasks, untimed: true, leftover: openTasks, alert: notRunning},
		{name: "queue", kind: base.WorkTask, keys: customers, run: serveTasksInPool, untimed: true, leftover: openTasksInPool, alert: notRunning},
		{name: "alarm", kind: base.WorkAlarm, keys: customers, run: serveAlarms, alert: "OarlockAlarmsOverdue"},
		{name: "message", kind: base.WorkMessage, keys: customers, run: serveMessages, alert: "OarlockMessagesOverdue", alertOfHelper: "OarlockAlarmsOverdue"},
		{name: "cron", kind: base.WorkCron, keys: units, run: serveSchedules, alert: "OarlockCronOverdue"},
		{name: "own", kind: base.WorkOwn, keys: units, run: serveShards, untimed: true, leftover: ownByRole, alert: notRunning},
		{name: "pool", kind: base.WorkPool, keys: units, run: servePartitions, untimed: true, leftover: openPool, alert: notRunning},
		{name: "lead", kind: base.WorkLead, keys: units, run: serveElections, untimed: true, whyNoAlert: "an election exists only while it has a candidate"},
	}
}

// Each kind of work either has a row in tools, or a reason why the rule for bad keys and missing work does not apply.
func TestTools_AreComplete(t *testing.T) {
	exempt := map[base.WorkKind]string{
		base.WorkSync:     "one call lists all keys of a task set, whose stored keys run without it",
		base.WorkListing:  "one call lists all keys of a loop, so its failure makes the whole loop late",
		base.WorkCheck:    "it judges its own process",
		base.WorkDiscover: "it finds the seeds of its own process",
		base.WorkJob:      "its caller gets the error, and nothing is due without a caller",
		base.WorkEntity:   "its caller gets the error, and nothing is due without a caller",
		base.WorkCall:     "its caller gets the error, and nothing is due without a caller",
		base.WorkValue:    "its caller gets the error, and nothing is due without a caller",
	}
	for _, k := range declaredKinds(t) {
		hasRow := slices.ContainsFunc(tools(), func(tl tool) bool { return tl.kind == k })
		if hasReason := exempt[k] != ""; hasRow == hasReason {
			t.Errorf("the kind %q has a row: %v, and a reason: %v; want exactly one", k, hasRow, hasReason)
		}
	}
	for _, tl := range tools() {
		if (tl.alert == "") == (tl.whyNoAlert == "") {
			t.Errorf("%s: want either an alert or a reason", tl.name)
		}
	}
}

func keysUpTo(count int) (keys []string) {
	for i := range count {
		keys = append(keys, strconv.Itoa(i))
	}
	return keys
}

// repeat is the body of a function that runs for long.
func repeat(ctx context.Context, serve serveFunc, key string) error {
	for {
		if err := serve(ctx, key); err != nil {
			return err
		}
		if !syncx.Sleep(ctx, period) {
			return ctx.Err()
		}
	}
}

// runForEachUnit runs a function for each key of a tool that has a separate call for each, until ctx ends.
func runForEachUnit(run func(key string) error) error {
	results := make(chan error, units)
	for _, key := range keysUpTo(units) {
		go func() { results <- run(key) }() // Stops with the process.
	}
	return <-results
}

func loopOfCustomers(name string, serve serveFunc) sweep.Loop {
	return sweep.Loop{
		Name: name, Schedule: cron.Every(period), Timeout: time.Second,
		Keys: func(context.Context) ([]string, error) { return keysUpTo(customers), nil },
		Do:   func(ctx context.Context, _ sweep.Part, key string) error { return serve(ctx, key) },
	}
}

func serveLoop(ctx context.Context, n *node.Node, name string, serve serveFunc) error {
	return loopOfCustomers(name, serve).Run(ctx, n)
}

func serveLoopWithEvery(ctx context.Context, n *node.Node, name string, serve serveFunc) error {
	l := loopOfCustomers(name, serve)
	l.Schedule = nil
	l.Every = period
	return l.Run(ctx, n)
}

func serveBatches(ctx context.Context, n *node.Node, name string, serve serveFunc) error {
	l := loopOfCustomers(name, serve)
	l.Do = nil
	l.DoBatch = func(ctx context.Context, _ sweep.Part, keys []string) error { return serve(ctx, keys...) }
	return l.Run(ctx, n)
}

func serveTasks(ctx context.Context, n *node.Node, name string, serve serveFunc) error {
	return runSet(ctx, must(task.Open[int](ctx, n, name, nil)), serve)
}

func serveTasksInPool(ctx context.Context, n *node.Node, name string, serve serveFunc) error {
	return runSet(ctx, openSetInPool(ctx, n, name), serve)
}

// openSetInPool gives the pool the name of the set, so that an alert about the pool counts for the tool.
func openSetInPool(ctx context.Context, n *node.Node, name string) *task.Set[int] {
	return must(task.Open[int](ctx, n, name, &task.Options{Pool: must(pool.Open(ctx, n, name, units))}))
}

func runSet(ctx context.Context, set *task.Set[int], serve serveFunc) error {
	for _, key := range keysUpTo(customers) {
		must(0, set.Put(ctx, key, 1))
	}
	return set.Run(ctx, func(ctx context.Context, t *task.Task[int]) error { return repeat(ctx, serve, t.Key) })
}

// openTasks stands for a program that still writes to the set.
func openTasks(ctx context.Context, n *node.Node, name string, _ int) {
	must(task.Open[int](ctx, n, name, nil))
}

func openTasksInPool(ctx context.Context, n *node.Node, name string, _ int) {
	openSetInPool(ctx, n, name)
}

// serveEntities serves a kind whose given keys have an alarm in every period.
func serveEntities(ctx context.Context, k *entity.Kind[int], keys []string, onAlarm func(context.Context, *account) error) error {
	k.OnAlarm(func(ctx context.Context, e *account) error {
		e.SetAlarm(time.Now().Add(period))
		return onAlarm(ctx, e)
	})
	start := entity.Define(k, "start", func(_ context.Context, e *account, _ int) (int, error) {
		if !e.Exists() {
			e.State = 1
			e.SetAlarm(time.Now())
		}
		return 0, nil
	})
	for _, key := range keys {
		go start.Call(ctx, key, 0) // Stops with ctx. A lost call shows as a key that is never served.
	}
	return k.Serve(ctx)
}

func serveAlarms(ctx context.Context, n *node.Node, name string, serve serveFunc) error {
	k := must(entity.Open[int](ctx, n, name, &entity.Options{AlarmTimeout: timeout}))
	return serveEntities(ctx, k, keysUpTo(customers), func(ctx context.Context, e *account) error { return serve(ctx, e.Key()) })
}

// serveMessages has one sender for all keys, whose messages must get past those for the bad key.
func serveMessages(ctx context.Context, n *node.Node, name string, serve serveFunc) error {
	k := must(entity.Open[int](ctx, n, name, nil))
	receive := entity.Define(k, "receive", func(ctx context.Context, e *account, _ int) (int, error) { return 0, serve(ctx, e.Key()) })
	return serveEntities(ctx, k, []string{"sender"}, func(ctx context.Context, _ *account) error {
		for _, key := range keysUpTo(customers) {
			if err := receive.Send(ctx, key, 0); err != nil {
				return err
			}
		}
		return nil
	})
}

func serveSchedules(ctx context.Context, n *node.Node, name string, serve serveFunc) error {
	o := &cron.Options{Timeout: timeout, MaxBackoff: period, Logger: slog.New(slog.DiscardHandler)}
	return runForEachUnit(func(key string) error {
		return cron.Run(ctx, n, name+key, cron.Every(period), o, func(ctx context.Context, _ cron.Job) error { return serve(ctx, key) })
	})
}

func serveShards(ctx context.Context, n *node.Node, name string, serve serveFunc) error {
	return n.Own(ctx, &node.OwnOptions{Name: name}, func(ctx context.Context, o node.Ownership) error {
		return repeat(ctx, serve, strconv.Itoa(o.Shard().ID()-1))
	})
}

// ownByRole leaves the shards of one node without the callback. Nothing is stored about a callback that all nodes lack.
func ownByRole(ctx context.Context, n *node.Node, name string, i int) {
	if i > 0 {
		name = "mail"
	}
	go n.Own(ctx, &node.OwnOptions{Name: name}, func(ctx context.Context, _ node.Ownership) error { // Stops with ctx.
		<-ctx.Done()
		return nil
	})
}

func servePartitions(ctx context.Context, n *node.Node, name string, serve serveFunc) error {
	p := must(pool.Open(ctx, n, name, units))
	return p.Own(ctx, nil, func(ctx context.Context, part *pool.Partition) error {
		return repeat(ctx, serve, strconv.Itoa(part.Index()))
	})
}

// openPool stands for a program that still routes requests to the pool.
func openPool(ctx context.Context, n *node.Node, name string, _ int) {
	must(pool.Open(ctx, n, name, units))
}

func serveElections(ctx context.Context, n *node.Node, name string, serve serveFunc) error {
	return runForEachUnit(func(key string) error {
		return n.Shard(key).Lead(ctx, name+key, func(ctx context.Context, _ *node.Leadership) error { return repeat(ctx, serve, key) })
	})
}
