package base_test

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/oarlock/oarlock/node/internal/base"
)

// Whatever is quoted is hidden, except the names that come from the program.
func TestRedact(t *testing.T) {
	const key = "ada\" \\ pool \"x\"\n\xff"
	for _, c := range []struct{ format, want string }{
		{`task set "tenants" keeps failing for key %.128q and 3 more`, `task set "tenants" keeps failing for key (hidden) and 3 more`},
		{`loop "billing" keeps failing for key %.4q`, `loop "billing" keeps failing for key (hidden)`},
		{`the value of key %q in shard 3 is invalid`, `the value of key (hidden) in shard 3 is invalid`},
		{`the function of Lead %q has waited for lock %[1]q or %[1]q`, `the function of Lead (hidden) has waited for lock (hidden) or (hidden)`},
		{`entity %q of kind "a" is stuck: its message to service %[1]q fails`, `entity (hidden) of kind (hidden) is stuck: its message to service (hidden) fails`},
		{`a text of a later release about dataset %q`, `a text of a later release about dataset (hidden)`},
		{`%q comes first`, `(hidden) comes first`},
		{`node a"b: task set "tenants" keeps failing for key %.3q`, `node a(hidden)`},
		{`zone "a" and Config.Dir = "/data" are fine%.0s`, `zone "a" and Config.Dir = "/data" are fine`},
	} {
		text := fmt.Sprintf(c.format, key)
		if got := base.Redact(text); got != c.want {
			t.Errorf("%s: got %s, want %s", text, got, c.want)
		}
	}
}

func TestRedactAll_Counts(t *testing.T) {
	got := base.RedactAll([]string{`key "a" is invalid`, "the disk is full", `key "b" is invalid`})
	if want := []string{"key (hidden) is invalid (2 times)", "the disk is full"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestQuoteError(t *testing.T) {
	err := base.QuoteError(fmt.Errorf(`get "secret": %w`, io.EOF))
	if got, want := base.Redact(err.Error()), "the function failed with (hidden)"; got != want || !errors.Is(err, io.EOF) {
		t.Errorf("got %q, want %q and an error that matches its cause", got, want)
	}
}
