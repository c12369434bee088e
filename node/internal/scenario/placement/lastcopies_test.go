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

// All ephemeral nodes stop with the 20 s that the default timeout leaves them. The replacements get the data,
// and callbacks that no replacement takes over in time still have their drain timeout.
func TestShutdown_DefaultTimeout(t *testing.T) {
	const timeout, flush = 20 * time.Second, 9 * time.Second
	for name, delay := range map[string]time.Duration{"After8s": 8 * time.Second, "After13s": 13 * time.Second, "Never": 0} {
		t.Run(name, func(t *testing.T) {
			o := &nodetest.Options{Shards: 2, Config: func(_ int, c *node.Config) { c.Ephemeral = true }}
			harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
				var running sync.WaitGroup
				defer running.Wait()
				old := c.Nodes()
				for _, n := range old {
					running.Go(func() { // Stops with the node.
						_ = n.Own(t.Context(), nil, func(ctx context.Context, o node.Ownership) error {
							<-ctx.Done()
							time.Sleep(flush)
							_, err := o.Shard().Guarded(o).Put(t.Context(), "flushed", nil, nil)
							harness.WantErr(t, "flush", err, nil)
							return nil
						})
					})
				}
				time.Sleep(10 * time.Second)
				for i, n := range old {
					running.Go(func() { // Stops with the timeout.
						if err := n.Shutdown(harness.Within(t, timeout)); (err == nil) != (delay > 0) {
							t.Errorf("node %d: got %v, want an error only without replacements", i, err)
						}
						c.Close(i)
					})
				}
				if delay == 0 {
					return
				}
				time.Sleep(delay)
				added := []int{c.Add(nil), c.Add(nil), c.Add(nil)}
				running.Wait()
				_, err := c.Node(added[0]).ShardAt(1).Get(t.Context(), "flushed")
				harness.WantErr(t, "read from a replacement", err, nil)
			})
		})
	}
}

// If no replacement comes, the wait takes all but 3 s of the timeout. It is short if lasting disks have a quorum.
func TestShutdown_NoReplacement(t *testing.T) {
	for name, tt := range map[string]struct {
		timeout  time.Duration
		lasting  int
		wantWait time.Duration
	}{
		"NoDeadline":      {wantWait: 20 * time.Second},
		"ShortDeadline":   {timeout: 6 * time.Second, wantWait: 4 * time.Second},
		"LongDeadline":    {timeout: 30 * time.Second, wantWait: 27 * time.Second},
		"LastingMinority": {timeout: 40 * time.Second, lasting: 1, wantWait: 37 * time.Second},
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
