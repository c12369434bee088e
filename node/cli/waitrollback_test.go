//go:build integration

package cli

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A script that waits for each restarted node can roll back a release that has broken two nodes.
func TestWait_RollbackOfTwoNodes(t *testing.T) {
	startSignalLoop()
	harness.Run(t, 3, &nodetest.Options{Shards: 3}, func(t *testing.T, c *nodetest.Cluster) {
		work := func(ctx context.Context, _ node.Ownership) error {
			<-ctx.Done()
			return nil
		}
		broken := func(context.Context, node.Ownership) error { return errors.New("wrong password") }
		deploy := func(i int, fn func(context.Context, node.Ownership) error) {
			c.Shutdown(i)
			c.Restart(i)
			go c.Node(i).Own(t.Context(), nil, fn) // Stops with the node.
			time.Sleep(5 * time.Second)
		}
		for _, n := range c.Nodes() {
			go n.Own(t.Context(), nil, work) // Stops with the node.
		}
		time.Sleep(12 * time.Second) // The callbacks now count as working.
		deploy(1, broken)
		deploy(2, broken)
		for _, i := range []int{1, 2} {
			deploy(i, work)
			cmd := New(&Options{URL: "http://localhost", HTTP: &http.Client{Transport: inProcess{admin.Handler(c.Node(i), nil)}}})
			var out strings.Builder
			cmd.SetArgs([]string{"wait", "--timeout=1m"})
			cmd.SetOut(&out)
			cmd.SetErr(&out)
			if err := cmd.ExecuteContext(t.Context()); err != nil {
				t.Fatalf("after the rollback of node %d: got %q, %v, want success", i, out.String(), err)
			}
		}
	})
}
