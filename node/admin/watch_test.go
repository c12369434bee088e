package admin_test

import (
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A prefix that no key can have is refused before the stream begins.
func TestHandler_Watch_LongPrefix(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		serve(t, c.Node(0), tokens()).want("GET v1/watch?prefix="+strings.Repeat("x", 2000), "", 413, "too_large")
	})
}
