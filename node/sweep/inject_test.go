package sweep_test

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/syncx"
)

var errRefused = errors.New("refused")

// A fault runs on node i before the work for a key, or with an empty key before a listing.
type fault func(ctx context.Context, i int, key string) error

// A selector chooses the calls that a fault affects.
type selector func(i int, key string) bool

func everything(int, string) bool        { return true }
func allWork(_ int, key string) bool     { return key != "" }
func workOn2(i int, key string) bool     { return i == 2 && key != "" }
func listOn2(i int, key string) bool     { return i == 2 && key == "" }
func isEveryTenth(key string) bool       { return strings.HasSuffix(key, "7") }
func isCustomer(k int) func(string) bool { return func(key string) bool { return key == customer(k) } }

func workFor(bad func(key string) bool) selector {
	return func(_ int, key string) bool { return key != "" && bad(key) }
}

func failing(selected selector) fault {
	return func(ctx context.Context, i int, key string) error {
		if !selected(i, key) {
			return nil
		}
		syncx.Sleep(ctx, 5*time.Millisecond)
		return errRefused
	}
}

func hanging(selected selector) fault {
	return func(ctx context.Context, i int, key string) error {
		if selected(i, key) {
			<-ctx.Done()
		}
		return ctx.Err()
	}
}

func panicking(selected selector) fault {
	return func(_ context.Context, i int, key string) error {
		if selected(i, key) {
			panic("nil map")
		}
		return nil
	}
}
