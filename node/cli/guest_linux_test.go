//go:build integration

package cli

import (
	"os"
	"runtime"
	"slices"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
)

// Runs of lock leave nothing in the member list, the timeline or memory, even if they are killed.
func TestLock_LeavesNothing(t *testing.T) {
	// This test measures the heap, so it must not run in parallel.
	c := newDevCluster(devOptions{dir: t.TempDir(), nodes: 1, shards: 1}, hclog.NewNullLogger(), nil)
	defer c.close()
	if err := c.open(t.Context()); err != nil {
		t.Fatal(err)
	}
	n, s := c.running()[0], newSite(t)
	s.env = append(s.env, "OARLOCK_JOIN="+n.Addr())
	nightly := os.Getenv("OARLOCK_NIGHTLY") == "1"
	heapAfter := func(runs int) int64 {
		t.Run("Runs", func(t *testing.T) { // Its end frees what the test keeps of each process.
			for i := range runs {
				if i%10 != 9 {
					s.oarlock(t, "lock name-$$ -- true").exits(0, "^$")
					continue
				}
				p := s.oarlock(t, "lock --ttl 2s --kill-after 0s name-$$ -- sh -c 'echo ready; read x'")
				p.expect("ready")
				p.signal(syscall.SIGKILL)
			}
		})
		if !eventually(func() bool {
			for range n.ShardAt(1).Locks(t.Context(), "") {
				return false
			}
			return true
		}) {
			t.Error("locks remain")
		}
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // The first one leaves the contents of pools.
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	if nightly {
		before := heapAfter(200) // The node's buffers reach their size.
		after := heapAfter(1000)
		t.Logf("live heap: %d bytes, and %d after 1,000 runs", before, after)
		if after-before > 100*1000 {
			t.Errorf("got %d bytes for each run, want at most 100", (after-before)/1000)
		}
	} else {
		heapAfter(3)
	}
	if got := slices.Collect(n.Members()); len(got) != 1 {
		t.Errorf("got the members %v, want one", got)
	}
	if got := n.Timeline(); slices.ContainsFunc(got, func(e node.TimelineEvent) bool { return e.Member.ID != n.ID() }) {
		t.Errorf("got the timeline %v, want no other node in it", got)
	}
}
