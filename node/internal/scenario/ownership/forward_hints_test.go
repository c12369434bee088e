//go:build integration

package ownership_test

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A scriptedRouter has fixed candidates, and admits requests while holds is set.
type scriptedRouter struct {
	candidates []string
	holds      *atomic.Bool
}

func (r scriptedRouter) Candidates(string) []string { return r.candidates }
func (scriptedRouter) Changed() <-chan struct{}     { return nil }

func (r scriptedRouter) Admit(string) (node.Admission, bool) {
	attach := func(ctx context.Context) context.Context { return ctx }
	return node.Admission{Hold: node.Ownership{}, Lost: context.Background(), Attach: attach, Leave: func() {}}, r.holds.Load()
}

// A backlog reaches the new holder, whatever the nodes have said or still say about the former holder.
// The entry node learns nothing from its own router, like a node without replicas.
func TestNode_ForwardTo_StaleHints(t *testing.T) {
	const (
		entry, stale, holder, gone = 0, 1, 2, 3
		requests                   = 1000
	)
	for name, tc := range map[string]struct {
		candidates            []int
		staleHint, holderHint int
	}{
		"HintsNameLostNode":       {[]int{gone, holder, stale}, gone, gone},
		"HolderIsLastCandidate":   {[]int{gone, stale, holder}, gone, gone},
		"FormerHolderNamesSelf":   {[]int{stale, gone, holder}, stale, stale},
		"NodesNameEachOther":      {[]int{stale, holder}, entry, stale},
		"HolderIsOnlyKnownByHint": {[]int{gone, stale}, holder, gone},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{NoReplicas: 2}, func(t *testing.T, c *nodetest.Cluster) {
				ids := []string{c.Node(entry).ID(), c.Node(stale).ID(), c.Node(holder).ID(), "a node that is gone"}
				var never, holds atomic.Bool
				routers := []scriptedRouter{{nil, &never}, {[]string{ids[tc.staleHint]}, &never}, {[]string{ids[tc.holderHint]}, &holds}}
				for _, i := range tc.candidates {
					routers[entry].candidates = append(routers[entry].candidates, ids[i])
				}
				s, b := newSite(t), &backlog{}
				for i, n := range c.Nodes() {
					h := n.ForwardTo(routers[i], fixedKey, nil, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
					s.serve(i, n, h)
					if i == entry {
						b.entry = h
					}
				}
				defer b.wg.Wait()
				for range requests {
					b.send(1, "k")
					time.Sleep(2 * time.Millisecond)
				}
				time.Sleep(time.Second)
				holds.Store(true)
				wantCount(t, time.Second, "requests served a second after the key had a holder", &b.ok, requests, requests)
			})
		})
	}
}
