package rpc_test

import (
	"context"
	"runtime/pprof"
	"strings"
	"testing"
	"testing/synctest"
)

// A connection serves all callers, so it does not keep the pprof labels of the call that has dialed.
func TestClient_ConnectionHasNoLabels(t *testing.T) {
	inBubble(t, nil, func(t *testing.T, w *world) {
		pprof.Do(t.Context(), pprof.Labels("key", "first-caller"), func(ctx context.Context) {
			if _, err := w.client.Call(ctx, serverAddr, methodEcho, nil); err != nil {
				t.Fatal(err)
			}
		})
		synctest.Wait()
		var profile strings.Builder
		if err := pprof.Lookup("goroutine").WriteTo(&profile, 1); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(profile.String(), "first-caller") {
			t.Errorf("got goroutines with the caller's label:\n%s", &profile)
		}
	})
}
