// Command poller copies the events of feeds to webhooks. Each feed is a task that saves its cursor after
// every batch. See README.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/task"
)

const (
	pollInterval = time.Second
	// batchTimeout bounds how long a feed needs to stop.
	batchTimeout = 10 * time.Second
)

func main() {
	app.Main(func(ctx context.Context, a *app.App) error {
		feeds, err := task.Open[feed](ctx, a.Node, "feeds", &task.Options{PerKey: true})
		if err != nil {
			return err
		}
		a.Go(func(ctx context.Context) error {
			return feeds.Run(ctx, func(ctx context.Context, t *task.Task[feed]) error { return poll(ctx, a.Node, t) })
		})
		return nil
	})
}

// poll copies batches until ctx ends. After an error, the task runs again from the saved cursor.
func poll(ctx context.Context, n *node.Node, t *task.Task[feed]) error {
	shard, name := n.Shard(t.Key).Guarded(t), "cursor/"+t.Key
	saved, err := shard.Get(ctx, name)
	if err != nil && !errors.Is(err, node.ErrNotFound) {
		return fmt.Errorf("load the cursor: %w", err)
	}
	// A planned stop must not interrupt a batch, because the next run would repeat that batch.
	finishing := context.WithoutCancel(ctx)
	for cursor := string(saved.Value); ctx.Err() == nil; {
		next, err := copyBatch(finishing, t, cursor)
		if err != nil {
			return err
		}
		if next == cursor {
			sleep(ctx, pollInterval)
			continue
		}
		if _, err := shard.Put(finishing, name, []byte(next), nil); err != nil {
			return fmt.Errorf("save the cursor: %w", err)
		}
		cursor = next
	}
	return nil
}

// copyBatch delivers the events that follow a cursor, and returns the next cursor.
func copyBatch(ctx context.Context, t *task.Task[feed], cursor string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	b, err := t.Value.fetch(ctx, cursor)
	if err != nil || len(b.Events) == 0 {
		return cursor, err
	}
	if err := t.Check(); err != nil { // The key was lost, so another process may have this batch.
		return cursor, err
	}
	return b.Next, t.Value.deliver(ctx, b, t.Token())
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
