package app_test

import (
	"testing"

	"github.com/oarlock/oarlock/node/app"
)

// A choice of the operator precedes a choice in go.mod. The defaults of an older module are no choice.
func TestAllowsTracebackLabels(t *testing.T) {
	const olderModule = "tracebacklabels=0,x509sslcertoverrideplatform=0" // as Go 1.27 builds a module for Go 1.26
	for _, c := range []struct {
		environment, built string
		want               bool
	}{
		{"", "", true},
		{"gctrace=0", "panicnil=0", true},
		{"tracebacklabels=0", "", false},
		{"tracebacklabels=0", "tracebacklabels=1", false},
		{"tracebacklabels=1,tracebacklabels=0", "", false},
		{"tracebacklabels=0,gctrace=0,tracebacklabels=1", "", true},
		{"", "tracebacklabels=0", false},
		{"gctrace=0", "panicnil=1,tracebacklabels=0", false},
		{"tracebacklabels=1", "tracebacklabels=0", true},
		{"", olderModule, true},
		{"tracebacklabels=0", olderModule, false},
	} {
		if got := app.AllowsTracebackLabels(c.environment, c.built); got != c.want {
			t.Errorf("with GODEBUG=%s and the build's settings %q: got %v, want %v", c.environment, c.built, got, c.want)
		}
	}
}
