//go:build integration

package functions_test

import (
	"context"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/cron"
	"github.com/oarlock/oarlock/node/discovery"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/crash"
	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/sweep"
	"github.com/oarlock/oarlock/node/task"
)

func TestMain(m *testing.M) {
	os.Setenv("GODEBUG", os.Getenv("GODEBUG")+",tracebacklabels=1")
	harness.Main(m)
}

// All nodes of these tests encrypt their keys with one secret, so that any goroutine can read its own label.
var encrypter, secret, _ = crash.NewEncrypter() // Without an Encrypter, the tests of labels fail.

const (
	workName = "billing"
	workKey  = "acme"
	timeout  = 5 * time.Second
)

// A function is the user's code.
type function = func(context.Context) error

// A panicRule says what a panic of a function does.
type panicRule int

const (
	isError          panicRule = iota
	isErrorAndWarns            // Health also warns for as long as the node lives
	reachesTheCaller           // of the library's function
	endsTheProcess
)

// A kind is one way in which the library calls the user's code.
type kind struct {
	name string
	work base.Work
	// run has the library call fn, and returns when that work is over. It is nil for Config.Discover.
	run func(ctx context.Context, n *node.Node, fn function) error

	panics    panicRule
	labeled   bool // it runs under a label, and can be paused
	untimed   bool // only the end of run's context ends the function's context
	completes bool // nil after the function's timeout or cancellation is a failure
	unwatched bool // Health does not name a hang
	inline    bool // it runs on the goroutine that has called run
}

func kinds() []kind {
	work := func(k base.WorkKind, key string) base.Work { return base.Work{Kind: k, Name: workName, Key: key} }
	return []kind{
		{name: "Own", work: work(base.WorkOwn, "1"), run: runOwn, panics: isErrorAndWarns, labeled: true, untimed: true},
		{name: "Pool", work: work(base.WorkPool, "0"), run: runPool, panics: isErrorAndWarns, labeled: true, untimed: true},
		{name: "Lead", work: work(base.WorkLead, "1"), run: runLead, panics: isErrorAndWarns, labeled: true, untimed: true, inline: true},
		{name: "Task", work: work(base.WorkTask, workKey), run: runTask, labeled: true, untimed: true},
		{name: "TaskGo", work: work(base.WorkTask, workKey), run: runTaskGo, labeled: true, untimed: true},
		{name: "Sync", work: work(base.WorkSync, ""), run: runSync, labeled: true, completes: true, inline: true},
		{name: "Cron", work: work(base.WorkCron, ""), run: runCron, labeled: true, completes: true, inline: true},
		{name: "Do", work: work(base.WorkLoop, workKey), run: runDo, labeled: true, completes: true},
		{name: "DoBatch", work: work(base.WorkLoop, workKey), run: runDoBatch, labeled: true, completes: true},
		{name: "Keys", work: work(base.WorkListing, ""), run: runKeys, labeled: true, completes: true},
		{name: "Finished", work: base.Work{Kind: base.WorkCron, Name: keyspace.Loops + workName}, run: runFinished, labeled: true, untimed: true},
		{name: "Alarm", work: work(base.WorkAlarm, workKey), run: runAlarm, labeled: true},
		{name: "Message", work: work(base.WorkMessage, workKey), run: runMessage, labeled: true},
		{name: "Operation", work: work(base.WorkEntity, workKey), run: runOperation, labeled: true, inline: true},
		{name: "Method", work: work(base.WorkCall, workKey), run: runMethod, unwatched: true, inline: true},
		{name: "Validate", work: work(base.WorkValue, ""), run: runValidate, untimed: true, unwatched: true, inline: true},
		{name: "RunOnce", work: work(base.WorkJob, ""), run: runOnce, panics: reachesTheCaller, untimed: true, completes: true, inline: true},
		{name: "Check", work: work(base.WorkCheck, ""), run: runCheck, panics: endsTheProcess, completes: true},
		{name: "Discover", work: work(base.WorkDiscover, ""), panics: endsTheProcess, completes: true},
	}
}

// Every kind of work that has a function is in the table.
func TestKinds_AreComplete(t *testing.T) {
	for _, declared := range declaredKinds(t) {
		if !slices.ContainsFunc(kinds(), func(k kind) bool { return k.work.Kind == declared }) {
			t.Errorf("the kind %q has no row", declared)
		}
	}
}

// declaredKinds reads the constants of base.WorkKind from the source.
func declaredKinds(t *testing.T) (all []base.WorkKind) {
	source := must(os.ReadFile("../../base/failures.go"))
	for _, d := range regexp.MustCompile(`WorkKind = "(\w+)"`).FindAllStringSubmatch(string(source), -1) {
		all = append(all, base.WorkKind(d[1]))
	}
	if len(all) == 0 {
		t.Fatal("found no kinds of work")
	}
	return all
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func runOwn(ctx context.Context, n *node.Node, fn function) error {
	return n.Own(ctx, &node.OwnOptions{Name: workName}, func(ctx context.Context, _ node.Ownership) error { return fn(ctx) })
}

func runPool(ctx context.Context, n *node.Node, fn function) error {
	p := must(pool.Open(ctx, n, workName, 1))
	defer p.Close()
	return p.Own(ctx, nil, func(ctx context.Context, _ *pool.Partition) error { return fn(ctx) })
}

func runLead(ctx context.Context, n *node.Node, fn function) error {
	return n.ShardAt(1).Lead(ctx, workName, func(ctx context.Context, _ *node.Leadership) error { return fn(ctx) })
}

func setWithKey(ctx context.Context, n *node.Node) *task.Set[int] {
	set := must(task.Open[int](ctx, n, workName, nil))
	must(0, set.Put(ctx, workKey, 1))
	return set
}

func runTask(ctx context.Context, n *node.Node, fn function) error {
	return setWithKey(ctx, n).Run(ctx, func(ctx context.Context, _ *task.Task[int]) error { return fn(ctx) })
}

func runTaskGo(ctx context.Context, n *node.Node, fn function) error {
	return setWithKey(ctx, n).Run(ctx, func(_ context.Context, t *task.Task[int]) error {
		t.Go(fn)
		return nil
	})
}

func runSync(ctx context.Context, n *node.Node, fn function) error {
	return setWithKey(ctx, n).Sync(ctx, 10*time.Second, func(ctx context.Context) (map[string]int, error) { return nil, fn(ctx) })
}

func runCron(ctx context.Context, n *node.Node, fn function) error {
	o := &cron.Options{Timeout: timeout, MaxBackoff: 10 * time.Second, Logger: slog.New(slog.DiscardHandler)}
	return cron.Run(ctx, n, workName, cron.Every(10*time.Second), o, func(ctx context.Context, _ cron.Job) error { return fn(ctx) })
}

func healthyLoop() sweep.Loop {
	return sweep.Loop{
		Name: workName, Every: 10 * time.Second, Timeout: timeout,
		Keys: func(context.Context) ([]string, error) { return []string{workKey}, nil },
		Do:   func(context.Context, sweep.Part, string) error { return nil },
	}
}

func runDo(ctx context.Context, n *node.Node, fn function) error {
	l := healthyLoop()
	l.Do = func(ctx context.Context, _ sweep.Part, _ string) error { return fn(ctx) }
	return l.Run(ctx, n)
}

func runDoBatch(ctx context.Context, n *node.Node, fn function) error {
	l := healthyLoop()
	l.Do = nil
	l.DoBatch = func(ctx context.Context, _ sweep.Part, _ []string) error { return fn(ctx) }
	return l.Run(ctx, n)
}

func runKeys(ctx context.Context, n *node.Node, fn function) error {
	l := healthyLoop()
	l.Keys = func(ctx context.Context) ([]string, error) { return []string{workKey}, fn(ctx) }
	return l.Run(ctx, n)
}

func runFinished(ctx context.Context, n *node.Node, fn function) error {
	l := healthyLoop()
	l.Every = 0
	l.Schedule = cron.Every(10 * time.Second)
	l.Finished = func(ctx context.Context, _ sweep.Status) error { return fn(ctx) }
	return l.Run(ctx, n)
}

type account = entity.Entity[int]

// callEntity serves a kind, and calls an operation with the given handler once. Unless that fails, it blocks
// until ctx ends.
func callEntity(ctx context.Context, k *entity.Kind[int], key string, handler func(context.Context, *account) error) error {
	op := entity.Define(k, "start", func(ctx context.Context, e *account, _ int) (int, error) { return 0, handler(ctx, e) })
	go k.Serve(ctx) // Stops with ctx.
	if _, err := op.Call(ctx, key, 0); err != nil {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}

func runAlarm(ctx context.Context, n *node.Node, fn function) error {
	k := must(entity.Open[int](ctx, n, workName, &entity.Options{AlarmTimeout: timeout}))
	k.OnAlarm(func(ctx context.Context, _ *account) error { return fn(ctx) })
	return callEntity(ctx, k, workKey, func(_ context.Context, e *account) error {
		e.SetAlarm(time.Now())
		return nil
	})
}

func runMessage(ctx context.Context, n *node.Node, fn function) error {
	k := must(entity.Open[int](ctx, n, workName, nil))
	receive := entity.Define(k, "receive", func(ctx context.Context, _ *account, _ int) (int, error) { return 0, fn(ctx) })
	return callEntity(ctx, k, "sender", func(ctx context.Context, _ *account) error { return receive.Send(ctx, workKey, 0) })
}

func runOperation(ctx context.Context, n *node.Node, fn function) error {
	k := must(entity.Open[int](ctx, n, workName, nil))
	return callEntity(ctx, k, workKey, func(ctx context.Context, _ *account) error { return fn(ctx) })
}

func runMethod(ctx context.Context, n *node.Node, fn function) error {
	m := call.Method[int, int]{Name: workName}
	defer must(m.Handle(n, func(ctx context.Context, _ string, _ int) (int, error) { return 0, fn(ctx) }))()
	_, err := m.Call(ctx, n, workKey, 0)
	return err
}

func runValidate(ctx context.Context, n *node.Node, fn function) error {
	_, err := node.Typed[int]{Shard: n.ShardAt(1), Validate: func(int) error { return fn(ctx) }}.Put(ctx, workKey, 1, nil)
	return err
}

func runOnce(ctx context.Context, n *node.Node, fn function) error {
	_, err := n.ShardAt(1).RunOnce(ctx, workName, nil, func(ctx context.Context, _ *node.Run) ([]byte, error) { return nil, fn(ctx) })
	return err
}

func runCheck(ctx context.Context, n *node.Node, fn function) error {
	return discovery.Register(ctx, n, discovery.Service{Name: workName, Addr: n.Addr()}, &discovery.RegisterOptions{Check: fn})
}
