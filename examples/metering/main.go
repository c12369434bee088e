//go:build unix

// Metering counts each customer's usage exactly once, enforces a quota, and bills at the end of each
// period.
//
//	go run ./examples/metering
//
// That command runs a demo. With the flags of package app, such as --dev, the program is one process of
// the service.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"log/slog"
	"net/http"
	"strconv"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
	"github.com/oarlock/oarlock/node/entity"
)

const quota = 1000 // units in each period

var errQuota = errors.New("the quota is used up")

// A Meter is one customer's usage: in the current period, and in all periods before.
type Meter struct{ Used, Billed int }

func main() {
	period := flag.Duration("period", 5*time.Second, "the length of a billing period")
	runDemo() // Delete this line and demo.go in a service of your own.
	app.Main(func(ctx context.Context, a *app.App) error { return setup(ctx, a, *period) })
}

func setup(ctx context.Context, a *app.App, period time.Duration) error {
	meters, err := entity.Open[Meter](ctx, a.Node, "meters", &entity.Options{Errors: []error{errQuota}})
	if err != nil {
		return err
	}
	use := entity.Define(meters, "use", func(_ context.Context, e *entity.Entity[Meter], units int) (Meter, error) {
		if units > quota-e.State.Used {
			return Meter{}, errQuota
		}
		if e.State.Used == 0 { // The first use begins a period.
			e.SetAlarm(time.Now().Add(period))
		}
		e.State.Used += units
		return e.State, nil
	})
	read := entity.Define(meters, "read", func(_ context.Context, e *entity.Entity[Meter], _ struct{}) (Meter, error) {
		return e.State, nil
	})
	meters.OnAlarm(func(_ context.Context, e *entity.Entity[Meter]) error {
		// This stands for a request to a billing system. After a crash it may repeat, so it states a total.
		slog.Info("invoice", "customer", e.Key(), "total", e.State.Billed+e.State.Used)
		e.State = Meter{Billed: e.State.Billed + e.State.Used}
		return nil
	})
	a.Go(meters.Serve)

	a.Mux.HandleFunc("GET /meters/{customer}", func(w http.ResponseWriter, r *http.Request) {
		meter, err := read.Call(r.Context(), r.PathValue("customer"), struct{}{})
		respond(w, meter, err)
	})
	a.Mux.HandleFunc("PUT /meters/{customer}/events/{id}", func(w http.ResponseWriter, r *http.Request) {
		units, err := strconv.Atoi(r.FormValue("units"))
		if err != nil || units < 1 {
			http.Error(w, "units must be a positive number", http.StatusBadRequest)
			return
		}
		meter, err := use.CallWithID(r.Context(), r.PathValue("customer"), r.PathValue("id"), units)
		respond(w, meter, err)
	})
	return nil
}

func respond(w http.ResponseWriter, meter Meter, err error) {
	switch {
	case errors.Is(err, errQuota):
		http.Error(w, errQuota.Error(), http.StatusTooManyRequests)
	case errors.Is(err, node.ErrTooLarge):
		http.Error(w, err.Error(), http.StatusBadRequest)
	case err != nil: // The client can repeat the request, because each event counts once.
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	default:
		_ = json.NewEncoder(w).Encode(meter) // It fails only if the client has left.
	}
}
