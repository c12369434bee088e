package app_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"

	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/task"
)

// A program passes its set-up to app.Main. A test passes the same function to Run.
func ExampleRun() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	setup := func(_ context.Context, a *app.App) error {
		a.Mux.HandleFunc("GET /visits", func(w http.ResponseWriter, r *http.Request) {
			visits, err := a.Node.Shard("visits").Add(r.Context(), "visits", 1)
			fmt.Fprintln(w, visits, err)
		})
		a.Go(func(context.Context) error { // This stands for a client.
			defer stop()
			response, err := http.Get("http://" + a.Addr().String() + "/visits")
			if err != nil {
				return err
			}
			defer response.Body.Close()
			_, err = io.Copy(os.Stdout, response.Body)
			return err
		})
		return nil
	}
	args := []string{"--dev", "--http=127.0.0.1:0", "--listen=127.0.0.1:0", "--log-level=error"}
	if err := app.Run(ctx, args, nil, setup); err != nil {
		fmt.Println(err)
	}
	// Output: 1 <nil>
}

func ExampleRun_tasks() {
	type Tenant struct{ Plan string }
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	work := func(ctx context.Context, t *task.Task[Tenant]) error {
		fmt.Println("working for", t.Key, "on the plan", t.Value.Plan)
		stop() // This ends the example.
		<-ctx.Done()
		return nil
	}
	args := []string{"--dev", "--http=127.0.0.1:0", "--listen=127.0.0.1:0", "--log-level=error"}
	err := app.Run(ctx, args, nil, func(ctx context.Context, a *app.App) error {
		tenants, err := task.Open[Tenant](ctx, a.Node, "tenants", nil)
		if err != nil {
			return err
		}
		a.Go(func(ctx context.Context) error { return tenants.Run(ctx, work) })
		return tenants.Put(ctx, "acme", Tenant{Plan: "gold"})
	})
	if err != nil {
		fmt.Println(err)
	}
	// Output: working for acme on the plan gold
}
