//go:build integration

package ownership_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// walls holds the offset of each node's wall clock.
type walls [5]atomic.Int64

func (w *walls) env(i int, e *env.Env) {
	e.Wall = func() time.Time { return time.Now().Add(time.Duration(w[i].Load())) }
}

// step sets every clock an hour or a month ahead or behind, or to the right time, every 200 ms
// until ctx ends.
func (w *walls) step(ctx context.Context) {
	const month = 30 * 24 * time.Hour
	rng := rand.New(rand.NewPCG(39, 1))
	for ctx.Err() == nil {
		for i := range w {
			w[i].Store(int64([]time.Duration{0, time.Hour, -time.Hour, month, -month}[rng.IntN(5)]))
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// Wall clocks are hours or months apart and are stepped constantly. No session is lost, no renewal
// fails, the owner stays, a job stays completed and no history is dropped. A record lives for its
// TTL, and a dead holder's lock is free after its own TTL, not the candidate's.
//
// See https://github.com/kubernetes/kubernetes/pull/114872.
func TestWallClock_StepsChangeNothing(t *testing.T) {
	var w walls
	const ttl, short = 10 * time.Second, time.Second
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(2 * time.Second), Env: w.env}, func(t *testing.T, c *nodetest.Cluster) {
		holder := harness.AddClient(c)
		owner := c.AwaitOwner(1)
		s, h := c.Node(owner).ShardAt(1), c.Node(holder).ShardAt(1)
		ownership, _ := s.Owned()
		first := harness.MustPut(t, s, "first", "v")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go w.step(ctx) // stops when ctx ends
		runs := 0
		job := func() {
			t.Helper()
			_, err := h.RunOnce(t.Context(), "job", &node.JobOptions{Keep: time.Minute}, func(context.Context, *node.Run) ([]byte, error) {
				runs++
				return nil, nil
			})
			if err != nil && !errors.Is(err, node.ErrAlreadyDone) {
				t.Errorf("run once: %v", err)
			}
		}
		job()
		l := harness.LockFor(t, h, "l", ttl)
		c.Track("l", l)
		for i := range 30 {
			harness.MustPut(t, s, fmt.Sprint("k", i), "v")
			time.Sleep(time.Second)
		}
		put := time.Now()
		if _, err := h.Put(t.Context(), "ends", nil, &node.PutOptions{TTL: 5 * time.Second}); err != nil {
			t.Fatal(err)
		}
		c.Await("the record to end", func() bool { _, err := s.Get(t.Context(), "ends"); return err != nil })
		if took := time.Since(put); took < 5*time.Second || took > 6*time.Second {
			t.Errorf("a record with a TTL of 5 s lived for %v", took)
		}
		job()
		if runs != 1 {
			t.Errorf("the job ran %d times, want once", runs)
		}
		times := map[time.Duration]bool{} // how far what is recorded is off, in hours
		for e, err := range s.Watch(harness.Within(t, 10*time.Second), "", &node.WatchOptions{From: first}) {
			if err != nil {
				t.Fatalf("watch from revision %d: %v", first, err)
			}
			times[time.Since(e.At).Round(time.Hour)] = true
			if e.Record.Key == "k29" {
				break
			}
		}
		if len(times) < 4 {
			t.Errorf("recorded dates are off by %v: the clocks were not stepped", times)
		}
		if st := c.Node(holder).Stats(); l.Check() != nil || st.SessionsLost != 0 || st.RenewalsFailed != 0 {
			t.Errorf("lock: %v; %d sessions lost, %d renewals failed", l.Check(), st.SessionsLost, st.RenewalsFailed)
		}
		if now, ok := s.Owned(); !ok || now.Token() != ownership.Token() {
			t.Errorf("the shard has another owner: token %d, want %d", now.Token(), ownership.Token())
		}
		cut := time.Now()
		c.Isolate(holder)
		harness.LockFor(t, s, "l", short)
		if took := time.Since(cut); took < ttl-ttl/4-50*time.Millisecond || took > harness.ExpiryBound(ttl)+200*time.Millisecond {
			t.Errorf("the lock was free after %v, want about the holder's TTL, %v", took, ttl)
		}
		c.Heal()
	})
}
