package syncx

import (
	"context"
	"runtime/debug"
	"runtime/pprof"
	"strings"
	"testing"
)

// A task has the labels of the goroutine that starts it, or else those of the goroutine that has called PinLabels.
func TestTasks_PinLabels(t *testing.T) {
	t.Setenv("GODEBUG", "tracebacklabels=1")
	for want, pins := range map[string]bool{"opener": true, "starter": false} {
		var tasks Tasks
		if pins {
			pprof.Do(t.Context(), pprof.Labels("role", "opener"), func(context.Context) { tasks.PinLabels() })
		}
		var header string
		pprof.Do(t.Context(), pprof.Labels("role", "starter"), func(context.Context) {
			tasks.Go(func() { header, _, _ = strings.Cut(string(debug.Stack()), "\n") })
		})
		tasks.Close()
		if !strings.Contains(header, want) {
			t.Errorf("got the header %s, want the label %s", header, want)
		}
	}
}
