// Command chat is a chat server. Each room is a task that starts with its first visitor, runs in one
// process at a time, and stops when it has been empty for a while. See README.md.
package main

import (
	"context"
	"embed"
	"flag"
	"net/http"
	"time"

	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/task"
)

//go:embed index.html
var page embed.FS

func main() {
	idle := flag.Duration("idle", time.Minute, "stop a room that has been empty for this long")
	app.Main(func(ctx context.Context, a *app.App) error {
		rooms, err := task.Open[struct{}](ctx, a.Node, "rooms", &task.Options{OnDemand: true, IdleTimeout: *idle})
		if err != nil {
			return err
		}
		a.Mux.Handle("GET /{$}", http.FileServerFS(page))
		a.Mux.Handle("GET /rooms/{room}", rooms.Forward(func(r *http.Request) string { return r.PathValue("room") }))
		a.Go(func(ctx context.Context) error {
			return rooms.Run(ctx, func(ctx context.Context, t *task.Task[struct{}]) error { return runRoom(ctx, a.Node, t) })
		})
		return nil
	})
}
