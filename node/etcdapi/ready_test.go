package etcdapi_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/etcdapi"
	"github.com/oarlock/oarlock/node/nodetest"
)

// The server's callbacks say nothing about the user's release, so the probes do not wait for them.
func TestServe_DoesNotDelayProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, 3, &nodetest.Options{Shards: 3})
		time.Sleep(15 * time.Second)
		for _, n := range c.Nodes() {
			server := must(etcdapi.Serve(n, "test"))
			t.Cleanup(func() { must(0, server.Close()) })
		}
		time.Sleep(3 * time.Second)
		for i, n := range c.Nodes() {
			if err := n.CheckStartup(t.Context()); err != nil {
				t.Errorf("node %d: %v", i, err)
			}
		}
	})
}
