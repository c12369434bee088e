package app_test

import (
	"context"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/sweep"
	"github.com/oarlock/oarlock/node/task"
)

const (
	// deadlyVariable tells a child its kind of work, its way to die, and the file whose existence arms the key.
	deadlyVariable = "APP_TEST_DEADLY"
	deadlyKey      = "key-117"
	keyCount       = 200
	servePeriod    = 2 * time.Second
)

// runDeadlyChild is a service that prints each key that it serves.
func runDeadlyChild(setting string) {
	fields := strings.SplitN(setting, "/", 3)
	kind, death, armed := fields[0], fields[1], fields[2]
	debug.SetMaxStack(16 << 20)
	serve := func(keys ...string) error {
		if _, err := os.Stat(armed); err == nil && slices.Contains(keys, deadlyKey) {
			die(death)
		}
		_, err := fmt.Println(strings.Join(keys, "\n"))
		return err
	}
	app.Main(func(_ context.Context, a *app.App) error {
		go exitWithParent() // Stops with the process.
		var keys []string
		for i := range keyCount {
			keys = append(keys, fmt.Sprint("key-", i))
		}
		work := map[string]func(context.Context, *node.Node, []string, func(...string) error) error{
			"loop": serveByLoop, "batch": serveByBatch, "task": serveByTask, "alarm": serveByAlarm,
		}
		a.Go(func(ctx context.Context) error { return work[kind](ctx, a.Node, keys, serve) })
		return nil
	})
}

func die(how string) {
	if how == "overflow" {
		var recurse func() int
		recurse = func() int { return recurse() + 1 }
		recurse()
	}
	go panic("a bad row") // Ends the process.
	select {}
}

func loopOver(keys []string) sweep.Loop {
	return sweep.Loop{Name: "billing", Every: servePeriod, Keys: func(context.Context) ([]string, error) { return keys, nil }}
}

func serveByLoop(ctx context.Context, n *node.Node, keys []string, serve func(...string) error) error {
	l := loopOver(keys)
	l.Do = func(_ context.Context, _ sweep.Part, key string) error { return serve(key) }
	return l.Run(ctx, n)
}

func serveByBatch(ctx context.Context, n *node.Node, keys []string, serve func(...string) error) error {
	l := loopOver(keys)
	l.DoBatch = func(_ context.Context, _ sweep.Part, keys []string) error { return serve(keys...) }
	return l.Run(ctx, n)
}

func serveByTask(ctx context.Context, n *node.Node, keys []string, serve func(...string) error) error {
	set, err := task.New[int](n, "billing", nil)
	if err != nil {
		return err
	}
	all := map[string]int{}
	for _, key := range keys {
		all[key] = 1
	}
	go set.Sync(ctx, time.Minute, func(context.Context) (map[string]int, error) { return all, nil }) // Stops with ctx.
	return set.Run(ctx, func(ctx context.Context, t *task.Task[int]) error {
		for serve(t.Key) == nil && syncx.Sleep(ctx, servePeriod) {
		}
		return ctx.Err()
	})
}

func serveByAlarm(ctx context.Context, n *node.Node, keys []string, serve func(...string) error) error {
	kind, err := entity.Open[bool](ctx, n, "billing", nil)
	if err != nil {
		return err
	}
	kind.OnAlarm(func(_ context.Context, e *entity.Entity[bool]) error {
		e.SetAlarm(time.Now().Add(servePeriod))
		return serve(e.Key())
	})
	start := entity.Define(kind, "start", func(_ context.Context, e *entity.Entity[bool], _ int) (int, error) {
		if !e.State {
			e.State = true
			e.SetAlarm(time.Now())
		}
		return 0, nil
	})
	go func() { // Stops with ctx.
		for rest := keys; len(rest) > 0 && ctx.Err() == nil; {
			if _, err := start.Call(ctx, rest[0], 0); err == nil {
				rest = rest[1:]
			}
		}
	}()
	return kind.Serve(ctx)
}
