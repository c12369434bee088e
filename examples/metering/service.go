//go:build unix

package main

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/entity"
)

const quota = 1000 // units in each period

var errQuota = errors.New("the quota is used up")

// A Meter is one customer's usage: in the current period, and in all periods before.
type Meter struct{ Used, Billed int }

// newService serves the meters until the node stops, and returns their HTTP API.
func newService(ctx context.Context, n *node.Node, period time.Duration) (http.Handler, error) {
	meters, err := entity.Open[Meter](ctx, n, "meters", &entity.Options{Errors: []error{errQuota}})
	if err != nil {
		return nil, err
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
	go meters.Serve(context.WithoutCancel(ctx)) //nolint:errcheck // It stops with the node.

	mux := http.NewServeMux()
	mux.HandleFunc("GET /meters/{customer}", func(w http.ResponseWriter, r *http.Request) {
		meter, err := read.Call(r.Context(), r.PathValue("customer"), struct{}{})
		respond(w, meter, err)
	})
	mux.HandleFunc("PUT /meters/{customer}/events/{id}", func(w http.ResponseWriter, r *http.Request) {
		units, err := strconv.Atoi(r.FormValue("units"))
		if err != nil || units < 1 {
			http.Error(w, "units must be a positive number", http.StatusBadRequest)
			return
		}
		meter, err := use.CallWithID(r.Context(), r.PathValue("customer"), r.PathValue("id"), units)
		respond(w, meter, err)
	})
	return mux, nil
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
