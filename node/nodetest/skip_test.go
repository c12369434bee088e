package nodetest

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node"
)

// SkipTo restarts exactly the nodes that were running. Their records survive, and their locks end.
func TestCluster_SkipTo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 3, nil)
		c.AwaitReady()
		c.Kill(2)
		if _, err := c.Node(0).ShardAt(1).Put(t.Context(), "k", []byte("v"), nil); err != nil {
			t.Fatal(err)
		}
		lock, err := c.Node(0).ShardAt(1).Lock(t.Context(), "lock", nil)
		if err != nil {
			t.Fatal(err)
		}

		var started []*node.Node
		target := time.Now().AddDate(1, 0, 0)
		c.SkipTo(target, func(n *node.Node) {
			if got := len(c.Nodes()); got != 2 {
				t.Errorf("start was called with %d nodes running, want 2", got)
			}
			started = append(started, n)
		})
		if late := time.Since(target); late < 0 || late > time.Second {
			t.Errorf("SkipTo returned %v after its time, want at most 1s", late)
		}
		if !slices.Equal(started, c.Nodes()) || c.Node(2) != nil {
			t.Errorf("got %d calls of start and %d running nodes, want nodes 0 and 1", len(started), len(c.Nodes()))
		}
		if lock.Check() == nil {
			t.Error("the lock is still trusted")
		}
		c.AwaitReady()
		if r, err := c.Node(1).ShardAt(1).Get(t.Context(), "k"); err != nil || string(r.Value) != "v" {
			t.Errorf("got the record %q, %v, want v", r.Value, err)
		}
	})
}

// A countingHold is a lost hold that counts the calls of Check.
type countingHold struct {
	fakeHold
	checks atomic.Int64
}

func (h *countingHold) Check() error {
	h.checks.Add(1)
	return errors.New("lost")
}

// The checker rests while all nodes are down, and continues when a node starts.
func TestChecker_RestsDuringAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, nil)
		c.AwaitReady()
		hold := &countingHold{fakeHold: fakeHold{token: 1}}
		c.Track("lock", hold)
		c.SkipTo(time.Now().Add(time.Hour), nil)
		if got := hold.checks.Swap(0); got > 2*hashEvery {
			t.Errorf("got %d checks during the outage, want at most %d", got, 2*hashEvery)
		}
		time.Sleep(time.Second)
		if got, want := hold.checks.Load(), int64(time.Second/checkEvery)-1; got < want {
			t.Errorf("got %d checks in the second after the outage, want at least %d", got, want)
		}
	})
}

// A fatalRecorder is a recorder that also records Fatalf.
type fatalRecorder struct{ *recorder }

func (r fatalRecorder) Fatalf(format string, args ...any) {
	r.Errorf("%s", fmt.Sprintf(format, args...))
	runtime.Goexit()
}

// SkipTo names the cause if it cannot work.
func TestCluster_SkipTo_Refuses(t *testing.T) {
	for want, skip := range map[string]func(*Cluster){
		"the virtual time is already": func(c *Cluster) { c.SkipTo(time.Now().Add(-time.Second), nil) },
		"node 0 cannot close": func(c *Cluster) {
			c.Pause(0)
			c.SkipTo(time.Now().Add(time.Hour), nil)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := fatalRecorder{&recorder{TB: t}}
			c := New(r, 1, nil)
			c.AwaitReady()
			go skip(c) // stops at Fatalf
			synctest.Wait()
			r.saw(t, want)
		})
	}
}
