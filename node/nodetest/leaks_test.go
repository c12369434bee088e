package nodetest

import (
	"context"
	"runtime/pprof"
	"testing"
	"testing/synctest"
)

// The labels of a user's function do not hide its goroutine from the check for leaks.
func TestBubble_IgnoresLabels(t *testing.T) {
	t.Setenv("GODEBUG", "tracebacklabels=1")
	synctest.Test(t, func(t *testing.T) {
		want := bubble()
		pprof.Do(t.Context(), pprof.Labels("key", "acme"), func(context.Context) {
			if got := bubble(); got != want || got == "" {
				t.Errorf("got the bubble %q, want %q", got, want)
			}
		})
	})
}
