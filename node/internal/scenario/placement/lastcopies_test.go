//go:build integration

package placement_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

const replacementWarning = "waiting for a replacement"

// countWarnings returns how many warnings contain the text.
func (f *fleet) countWarnings(text string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return strings.Count(strings.Join(f.warnings, ""), text)
}

// replaceAll stops all running nodes with a timeout of two minutes, and starts as many new nodes after the delay.
// The first new node has a head start.
func (f *fleet) replaceAll(delay, headStart time.Duration) (added []int) {
	old := f.running()
	var stops sync.WaitGroup
	for _, i := range old {
		stops.Go(func() { // Stops with the timeout.
			ctx := harness.Within(f.t, 2*time.Minute)
			harness.WantErr(f.t, "hand over", f.Node(i).HandOver(ctx), nil)
			harness.WantErr(f.t, "shut down", f.Node(i).Shutdown(ctx), nil)
			f.Close(i)
		})
	}
	time.Sleep(delay)
	added = f.grow(1)
	time.Sleep(headStart)
	added = append(added, f.grow(len(old)-1)...)
	began := time.Now()
	stops.Wait()
	if took := time.Since(began); took > gracePeriod {
		f.t.Errorf("the old nodes stopped %v after the new nodes had started, want at most %v", took, gracePeriod)
	}
	return added
}

// All ephemeral nodes stop together. They say why they wait, and late replacements get all data. If the
// planner hears of some stops before others, it moves the copies to fewer nodes, and only those nodes wait.
func TestShutdown_LastCopiesAwaitReplacements(t *testing.T) {
	for name, tt := range map[string]struct {
		nodes            int
		delay, headStart time.Duration
	}{
		"ThreeAfter8s":  {nodes: 3, delay: 8 * time.Second},
		"ThreeAfter90s": {nodes: 3, delay: 90 * time.Second},
		"OnlyNode":      {nodes: 1, delay: 20 * time.Second},
		"FiveInTurn":    {nodes: 5, delay: 15 * time.Second, headStart: 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			runFleet(t, fleetOptions{nodes: tt.nodes, ephemeral: true}, func(t *testing.T, f *fleet) {
				waiting := make(chan int, 1)
				time.AfterFunc(tt.delay-time.Second, func() { waiting <- len(f.running()) })
				f.replaceAll(tt.delay, tt.headStart)
				f.wantIntact()
				if got, want := f.countWarnings(replacementWarning), <-waiting; got != want || want == 0 {
					t.Errorf("got %d warnings with %q, want one from each of the %d waiting nodes", got, replacementWarning, want)
				}
			})
		})
	}
}

// The last copies of stopped shards also wait, first as replicas and then as spare copies without a vote.
func TestShutdown_LastCopiesOfStoppedShards(t *testing.T) {
	runFleet(t, fleetOptions{nodes: 3, ephemeral: true}, func(t *testing.T, f *fleet) {
		f.Kill(0)
		f.Kill(1)
		time.Sleep(15 * time.Second)
		f.replaceAll(20*time.Second, 0)
		n := f.Node(f.replaceAll(20*time.Second, 0)[0])
		time.Sleep(10 * time.Second)
		plan, err := n.PlanRecovery(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		harness.WantErr(t, "recover", n.Recover(t.Context(), plan.Confirmation, nil), nil)
		f.wantIntact()
	})
}

// If no replacement comes, the wait ends with the time for moves. It is short if the timeout is short or
// missing, or if lasting disks have a quorum.
func TestShutdown_NoReplacement(t *testing.T) {
	for name, tt := range map[string]struct {
		timeout  time.Duration
		lasting  int
		wantWait time.Duration
	}{
		"NoDeadline":      {wantWait: 3 * time.Second},
		"ShortDeadline":   {timeout: 30 * time.Second, wantWait: 3 * time.Second},
		"LongDeadline":    {timeout: 31 * time.Second, wantWait: 21 * time.Second},
		"LastingMinority": {timeout: 40 * time.Second, lasting: 1, wantWait: 30 * time.Second},
		"LastingQuorum":   {timeout: 40 * time.Second, lasting: 2, wantWait: 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			o := &nodetest.Options{Config: func(i int, c *node.Config) { c.Ephemeral = i >= tt.lasting }}
			harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
				harness.Concurrently(3, func(i int) {
					ctx, began := context.Background(), time.Now()
					if tt.timeout > 0 {
						ctx = harness.Within(t, tt.timeout)
					}
					err := c.Node(i).Shutdown(ctx)
					took := time.Since(began)
					c.Close(i)
					if i < tt.lasting {
						return
					}
					if took < tt.wantWait || took > tt.wantWait+9*time.Second {
						t.Errorf("node %d stopped after %v, want a wait of %v", i, took, tt.wantWait)
					}
					if err == nil || !strings.Contains(err.Error(), "re-replicated") {
						t.Errorf("node %d: got %v, want an error about its replicas", i, err)
					}
				})
			})
		})
	}
}
