//go:build integration

package ownership_test

import (
	"context"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Only the exact name that is reserved for the etcd API keeps a call of Own from counting as work.
func TestNode_Own_ReservedName(t *testing.T) {
	unattended := []string{"no callback of Own has run"}
	for _, tt := range []struct {
		name         string
		wantWarnings []string
	}{
		{"oarlock/etcdapi", nil},
		{"etcdapi", unattended},
		{"oarlock/billing", unattended},
		{"oarlock/etcdapi/mine", unattended},
	} {
		t.Run(tt.name, func(t *testing.T) {
			harness.Run(t, 2, &nodetest.Options{Shards: 2, NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
				finish := func(context.Context, node.Ownership) error { return nil }
				go c.Node(1).Own(t.Context(), &node.OwnOptions{Name: tt.name}, finish) // Stops with the test.
				time.Sleep(70 * time.Second)
				wantWorkWarnings(t, c, "after a minute of Own on a client", tt.wantWarnings...)
			})
		})
	}
}
