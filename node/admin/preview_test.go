//go:build integration

package admin_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/bridge"
	fitness "github.com/oarlock/oarlock/node/internal/cluster/fitness/work"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A page that is viewed while the work runs on no peer does not let a broken node pass a later probe.
func TestAdvice_ExcusesNoWork(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 3}, func(t *testing.T, c *nodetest.Cluster) {
		go c.Node(2).Own(t.Context(), nil, brokenWork) // stops with the node
		time.Sleep(time.Second)
		awaitRestartAllowed(c, serve(t, c.Node(0), tokens()))
		for i := range 2 {
			go c.Node(i).Own(t.Context(), nil, work) // stops with the node
		}
		time.Sleep(2 * proofTime)
		harness.WantStatus(t, "the broken node", c.Node(2), "/readyz", http.StatusServiceUnavailable)
	})
}

// A page that finds a broken node does not make that node tell its peers that a probe has failed.
func TestAdvice_AnnouncesNoWait(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 3}, func(t *testing.T, c *nodetest.Cluster) {
		for i := range 2 {
			go c.Node(i).Own(t.Context(), nil, work) // stops with the node
		}
		time.Sleep(proofTime)
		broken := c.Node(2)
		go broken.Own(t.Context(), nil, brokenWork) // stops with the node
		time.Sleep(time.Second)
		s := serve(t, c.Node(0), tokens())
		if got := must(s.Readiness(t.Context())); len(got.Unready) != 1 || got.Unready[0] != broken.ID() {
			t.Fatalf("got %+v, want node-2 as the only unready node", got)
		}
		time.Sleep(time.Second)
		if record, _ := bridge.Of(broken).Gossip.Member(broken.ID()); record.Waiting {
			t.Error("got a node that announces a wait, want no announcement without a probe")
		}
	})
}

// Once a page has stopped waiting for work that is due but never arrives, the first probe does not wait again.
func TestAdvice_AgreesWithFirstProbe(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Shards: 3}, func(t *testing.T, c *nodetest.Cluster) {
		c.AwaitSettled()
		for i := range 2 {
			go c.Node(i).Own(t.Context(), nil, work) // stops with the node
		}
		time.Sleep(proofTime)
		idle := c.Node(2)
		_, leave := bridge.Of(idle).Work.Join(fitness.Name{Kind: base.WorkOwn}, fitness.Pool("never planned"), nil)
		defer leave()
		s := serve(t, c.Node(0), tokens())
		if got := must(s.Readiness(t.Context())); got.Started {
			t.Fatalf("got %+v, want a wait for the work of node-2", got)
		}
		time.Sleep(121 * time.Second)
		if got := must(s.Readiness(t.Context())); !got.Started {
			t.Fatalf("got %+v after two minutes, want no further wait", got)
		}
		if err := idle.CheckStartup(t.Context()); err != nil {
			t.Errorf("the page calls node-2 ready, but its first probe fails: %v", err)
		}
	})
}
