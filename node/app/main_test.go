package app_test

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"testing"

	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/internal/compat/testenv"
	"github.com/oarlock/oarlock/node/pool"
	"github.com/oarlock/oarlock/node/task"
)

const childVariable = "APP_TEST_CHILD"

func TestMain(m *testing.M) {
	if os.Getenv(childVariable) != "" {
		runChild()
		return
	}
	if setting := os.Getenv(deadlyVariable); setting != "" {
		runDeadlyChild(setting)
		return
	}
	testenv.Isolated{M: m}.Run()
}

// exitWithParent ends the process if the test has died.
func exitWithParent() {
	io.Copy(io.Discard, os.Stdin)
	os.Exit(3)
}

// runChild is a service with a plain handler and a forwarded one.
func runChild() {
	go exitWithParent() // Stops with the process.
	partitions := flag.Int("partitions", 0, "run the tasks in a pool")
	fatal := flag.String("fatal", "", "fail with this message")
	app.Main(func(ctx context.Context, a *app.App) (err error) {
		if *fatal != "" {
			log.Fatal(*fatal)
		}
		var opts task.Options
		if *partitions > 0 {
			opts.Pool, err = pool.Open(ctx, a.Node, "workers", *partitions)
		}
		if err != nil {
			return err
		}
		tenants, err := task.Open[string](ctx, a.Node, "tenants", &opts)
		if err != nil {
			return err
		}
		a.Mux.HandleFunc("PUT /tenants/{key}", func(w http.ResponseWriter, r *http.Request) {
			value, _ := io.ReadAll(r.Body)
			if err := tenants.Put(r.Context(), r.PathValue("key"), string(value)); err != nil {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
			}
		})
		a.Mux.Handle("/tenants/{key}/", tenants.Forward(func(r *http.Request) string { return r.PathValue("key") }))
		work := func(ctx context.Context, t *task.Task[string]) error {
			t.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				count, err := a.Node.Shard(t.Key).Guarded(t).Add(r.Context(), t.Key, 1)
				fmt.Fprintln(w, t.Value, count, err)
			}))
			<-ctx.Done()
			return nil
		}
		a.Go(func(ctx context.Context) error { return tenants.Run(ctx, work) })
		return nil
	})
}
