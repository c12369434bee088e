package app_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"

	"github.com/oarlock/oarlock/node/app"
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
