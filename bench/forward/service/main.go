// Command service is the program that bench/forward measures and rolls out. It uses only the API of
// the previous release, so that it can also be built against that release.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/pprof"
	"runtime"
	"strings"

	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/call"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

func main() {
	proxies := flag.String("proxies", "", "the addresses of all plain proxies, separated by commas")
	index := flag.Int("index", 0, "which of them this process serves")
	app.Main(func(ctx context.Context, a *app.App) error {
		workers, err := pool.Open(ctx, a.Node, "workers", 64)
		if err != nil {
			return err
		}
		a.Mux.HandleFunc("/memory", reportMemory)
		a.Mux.HandleFunc("/profile", pprof.Profile)
		a.Go(func(ctx context.Context) error { return serveProxy(ctx, strings.Split(*proxies, ","), *index) })
		return errors.Join(serveTasks(ctx, a, "shards", nil), serveTasks(ctx, a, "pool", workers), serveCalls(a))
	})
}

func key(r *http.Request) string { return r.PathValue("key") }

func serveTasks(ctx context.Context, a *app.App, name string, workers *pool.Pool) error {
	set, err := task.Open[string](ctx, a.Node, name, &task.Options{Pool: workers})
	if err != nil {
		return err
	}
	a.Mux.HandleFunc("PUT /"+name+"/{key}", func(w http.ResponseWriter, r *http.Request) {
		if err := set.Put(r.Context(), key(r), ""); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	a.Mux.Handle("/"+name+"/{key}/{kind}", set.Forward(key))
	a.Go(func(ctx context.Context) error {
		return set.Run(ctx, func(ctx context.Context, t *task.Task[string]) error {
			t.Serve(responder{a.Node.Name(), t.Stopping()})
			<-ctx.Done()
			return nil
		})
	})
	return nil
}

// serveCalls sends only the body to the owner, which is the least that forwarding could cost.
func serveCalls(a *app.App) error {
	method := call.Method[string, string]{Name: "short"}
	a.Mux.HandleFunc("/call/{key}/short", func(w http.ResponseWriter, r *http.Request) {
		body, readErr := io.ReadAll(r.Body)
		reply, err := method.Call(r.Context(), a.Node, key(r), string(body))
		if err := cmp.Or(readErr, err); err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		_, _ = io.WriteString(w, reply)
	})
	_, err := method.Handle(a.Node, func(context.Context, string, string) (string, error) { return shortReply, nil })
	return err
}

// reportMemory responds with the bytes of the live heap and the stacks.
func reportMemory(w http.ResponseWriter, _ *http.Request) {
	runtime.GC()
	runtime.GC() // The second collection empties the pools.
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	_, _ = fmt.Fprint(w, stats.HeapAlloc+stats.StackInuse)
}
