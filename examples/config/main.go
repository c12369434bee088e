//go:build unix

// Config is a shop whose feature flags change while it runs. All processes share one typed record,
// and each sees a change within milliseconds.
//
//	go run ./examples/config
//
// That command runs a demo. With the flags of package app, such as --dev, the program is one process of
// the service.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/app"
)

const key = "flags/shop"

// Flags are the settings that change at run time. They are one record, so no reader sees half of a
// change.
type Flags struct {
	NewCheckout int    // percent of the customers that get the new checkout
	Banner      string // shown to all customers
}

// defaults apply while there is no record, and to each field that the record lacks, such as a field that
// a later release adds.
func defaults() Flags { return Flags{Banner: "Welcome"} }

// validate runs before each write. It also runs after each read, because another program may have
// written the record.
func validate(f Flags) error {
	if f.NewCheckout < 0 || f.NewCheckout > 100 {
		return fmt.Errorf("NewCheckout is %d, want 0 to 100", f.NewCheckout)
	}
	return nil
}

func main() {
	runDemo() // Delete this line and demo.go in a service of your own.
	app.Main(setup)
}

func setup(ctx context.Context, a *app.App) (err error) {
	if err := a.Node.Ready(ctx); err != nil {
		return err
	}
	// With the record's key as the shard key, the oarlock command finds the record without a flag.
	s := &shop{flags: node.Typed[Flags]{Shard: a.Node.Shard(key), Decode: node.DecodeWithDefaults(defaults()), Validate: validate}}
	s.live, err = s.flags.Live(ctx, key, defaults())
	if err != nil {
		return err
	}
	a.Go(s.logChanges)
	a.Mux.HandleFunc("GET /checkout/{customer}", s.checkout)
	a.Mux.HandleFunc("PATCH /flags", s.changeFlags) // A real service restricts this route.
	return nil
}

type shop struct {
	flags node.Typed[Flags]
	live  *node.Live[Flags]
}

// checkout uses the flags. Load only reads memory, so it is cheap enough for every request.
func (s *shop) checkout(w http.ResponseWriter, r *http.Request) {
	customer, err := strconv.ParseUint(r.PathValue("customer"), 10, 64)
	if err != nil {
		http.Error(w, "the customer must be a number", http.StatusBadRequest)
		return
	}
	flags := s.live.Load()
	_, _ = fmt.Fprintf(w, "new checkout: %t, banner: %q\n", int(customer%100) < flags.NewCheckout, flags.Banner)
}

// changeFlags sets the fields that the request's JSON names. Update retries after a conflict, so a
// concurrent change of another field is not lost.
func (s *shop) changeFlags(w http.ResponseWriter, r *http.Request) {
	var patch struct {
		NewCheckout *int
		Banner      *string
	}
	body := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096))
	body.DisallowUnknownFields()
	if err := body.Decode(&patch); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	revision, err := s.flags.Update(r.Context(), key, func(f Flags, found bool) (Flags, error) {
		if !found {
			f = defaults()
		}
		if patch.NewCheckout != nil {
			f.NewCheckout = *patch.NewCheckout
		}
		if patch.Banner != nil {
			f.Banner = *patch.Banner
		}
		return f, nil
	})
	switch {
	case errors.Is(err, node.ErrBadValue):
		http.Error(w, err.Error(), http.StatusBadRequest)
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	default:
		_, _ = fmt.Fprintln(w, "revision", revision)
	}
}

// logChanges logs the flags now and after each change, until ctx ends.
func (s *shop) logChanges(ctx context.Context) error {
	for ctx.Err() == nil {
		changed := s.live.Changed() // Call this first, so that no change is missed.
		slog.Info("flags", "value", s.live.Load())
		if err := s.live.Err(); err != nil {
			slog.Warn("keeping the last valid flags", "err", err)
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return nil
}
