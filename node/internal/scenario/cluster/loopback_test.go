//go:build integration

package cluster_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/transport"
)

// A node that listens on loopback while its seeds are elsewhere says so, and does not blame the
// seeds. The network and the resolver are in memory.
func TestBind_LoopbackWithRemoteSeeds(t *testing.T) {
	hosts := map[string][]string{"db-0": {"127.0.1.1"}, "db-1": {"192.0.2.1"}, "db-2": {"192.0.2.2"}}
	for name, x := range map[string]struct {
		bind, advertised, join string
		want                   bool
	}{
		"SeedName":    {"db-0:7400", "127.0.1.1:7400", "db-0:7400,db-1:7400", true},
		"SeedAddress": {"db-0:7400", "127.0.1.1:7400", "192.0.2.1:7400", true},
		"Advertised":  {"db-0:7400", "192.0.2.9:7400", "db-1:7400", true},
		"Literal":     {"127.0.0.1:7400", "127.0.0.1:7400", "db-1:7400", true},
		"LocalSeeds":  {"db-0:7400", "127.0.1.1:7400", "db-0:7401", false},
		"NotLoopback": {"db-2:7400", "192.0.2.2:7400", "db-1:7400", false},
	} {
		t.Run(name, func(t *testing.T) {
			harness.InBubble(t, func(t *testing.T) {
				var log harness.Log
				c := nodetest.New(t, 1, &nodetest.Options{Config: func(_ int, c *node.Config) {
					c.Bind, c.Join, c.Bootstrap, c.Insecure, c.Logger = x.bind, []string{x.join}, 3, true, log.Logger(hclog.Warn)
				}, Env: func(_ int, e *env.Env) {
					listen := e.Listen
					e.Listen = func(_, _ string, log hclog.Logger) (transport.Transport, error) { return listen(x.advertised, "", log) }
					e.Lookup = func(_ context.Context, host string) ([]string, error) { return hosts[host], nil }
				}})
				const cause, blame = "this node listens on loopback", "check that a node runs there"
				err := fmt.Sprint(c.Node(0).Ready(harness.Within(t, 20*time.Second)))
				if strings.Contains(err, cause) != x.want || strings.Contains(err, blame) == x.want {
					t.Errorf("got %s, want loopback as the cause: %v", err, x.want)
				}
				if (log.Count(cause) == 1) != x.want || (log.Count(blame) == 0) != x.want {
					t.Errorf("got %d warnings about loopback and %d about seeds", log.Count(cause), log.Count(blame))
				}
				c.Close(0)
			})
		})
	}
}
