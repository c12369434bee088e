//go:build integration

package records_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A race is a cluster whose nodes increment one record.
type race struct {
	*nodetest.Cluster
	t                      *testing.T
	owner, follower, other int
	clients                []int // nodes without replicas
	wins                   atomic.Int64
}

// runRaces runs f with seeded delays of messages and syncs. At its end, the record must have counted
// every update that succeeded.
func runRaces(t *testing.T, f func(t *testing.T, r *race)) {
	delays := []time.Duration{200 * time.Microsecond, 10 * time.Millisecond, 2 * time.Millisecond, 50 * time.Microsecond}
	for _, seed := range harness.Seeds(2, 16) {
		delay := delays[seed%uint64(len(delays))]
		syncTime := time.Duration(1+rand.New(rand.NewPCG(seed, 0)).IntN(5)) * time.Millisecond
		t.Run(fmt.Sprintf("Seed%d/Delay%v/Sync%v", seed, delay, syncTime), func(t *testing.T) {
			o := &nodetest.Options{Seed: seed, Delay: delay, Jitter: delay / 4, NoReplicas: 2}
			harness.Run(t, 5, o, func(t *testing.T, c *nodetest.Cluster) {
				c.PinOwner(1, 0)
				r := &race{Cluster: c, t: t, owner: 0, follower: 1, other: 2, clients: []int{3, 4}}
				for i := range c.Len() {
					c.Disk(i).Slow(syncTime)
					r.update(i)
				}
				f(t, r)
				record, err := r.shard(r.owner).Get(t.Context(), "hot")
				if want := strconv.FormatInt(r.wins.Load(), 10); err != nil || string(record.Value) != want {
					t.Errorf("got the count %s and the error %v, want %s", record.Value, err, want)
				}
			})
		})
	}
}

func (r *race) shard(i int) *node.Shard { return r.Node(i).ShardAt(1) }

func countUp(old []byte) ([]byte, error) {
	count, _ := strconv.Atoi(string(old))
	return []byte(strconv.Itoa(count + 1)), nil
}

// update increments the record from node i, and returns how long that took.
func (r *race) update(i int) time.Duration {
	began := time.Now()
	if _, err := r.shard(i).Update(r.t.Context(), "hot", countUp); err != nil {
		r.t.Errorf("update on node %d: %v", i, err)
	} else {
		r.wins.Add(1)
	}
	return time.Since(began)
}

// loop runs a goroutine for each of the nodes that updates without a pause. The result stops them, and
// returns their slowest update.
func (r *race) loop(nodes ...int) (stop func() time.Duration) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var loops sync.WaitGroup
	var mu sync.Mutex // guards slowest
	var slowest time.Duration
	for _, i := range nodes {
		loops.Go(func() { // stops with ctx
			for ctx.Err() == nil {
				took := r.update(i)
				mu.Lock()
				slowest = max(slowest, took)
				mu.Unlock()
			}
		})
	}
	time.Sleep(20 * time.Millisecond)
	return func() time.Duration {
		cancel()
		loops.Wait()
		return slowest
	}
}

// rate returns the updates a second during the next d.
func (r *race) rate(d time.Duration) float64 {
	before := r.wins.Load()
	time.Sleep(d)
	return float64(r.wins.Load()-before) / d.Seconds()
}

// Every update succeeds within a second, wherever other updates of the record run in a loop.
func TestUpdate_BesideLoops(t *testing.T) {
	runRaces(t, func(t *testing.T, r *race) {
		for _, tc := range []struct{ loops, singles []int }{
			{loops: []int{r.owner}, singles: []int{r.follower}},
			{loops: []int{r.owner}, singles: []int{r.owner}},
			{loops: []int{r.follower}, singles: []int{r.other}},
			{loops: r.clients[:1], singles: []int{r.owner, r.follower}},
			{loops: []int{r.owner}, singles: append([]int{r.follower, r.other}, r.clients...)},
			{loops: []int{r.owner, r.owner, r.follower, r.other}, singles: r.clients},
		} {
			stop := r.loop(tc.loops...)
			harness.Concurrently(len(tc.singles), func(k int) {
				if took := r.update(tc.singles[k]); took > time.Second {
					t.Errorf("%+v: the update on node %d took %v, want at most 1s", tc, tc.singles[k], took)
				}
			})
			if slowest := stop(); slowest > time.Second {
				t.Errorf("%+v: an update of a loop took %v, want at most 1s", tc, slowest)
			}
		}
	})
}

// starve makes node i lose until the loops wait for it, and then calls during. Its update never wins.
func (r *race) starve(i int, during func()) {
	errGaveUp := errors.New("gave up")
	_, err := r.shard(i).Update(r.t.Context(), "hot", func(old []byte) ([]byte, error) {
		// The loops are waiting if the record stays the same for longer than an update takes.
		for range 3 {
			harness.MustPut(r.t, r.shard(r.owner), "other", "")
		}
		if now, _ := r.shard(r.owner).Get(r.t.Context(), "hot"); string(now.Value) != string(old) {
			return countUp(old)
		}
		during()
		return nil, errGaveUp
	})
	harness.WantErr(r.t, "the starving update", err, errGaveUp)
}

// A node that dies during its turn delays the loop once, and briefly.
func TestUpdate_LoserDies(t *testing.T) {
	runRaces(t, func(t *testing.T, r *race) {
		stop := r.loop(r.owner)
		before := r.rate(250 * time.Millisecond)
		r.starve(r.clients[0], func() { r.Kill(r.clients[0]) })
		time.Sleep(250 * time.Millisecond)
		if after := r.rate(250 * time.Millisecond); after < 0.75*before {
			t.Errorf("got %.0f updates a second after the death, want about %.0f", after, before)
		}
		if slowest := stop(); slowest > 350*time.Millisecond {
			t.Errorf("an update of the loop took %v, want little more than 250ms", slowest)
		}
	})
}

// During a turn, everything but the record's updates keeps its speed, also on a node whose update waits.
func TestUpdate_OthersDoNotWait(t *testing.T) {
	runRaces(t, func(t *testing.T, r *race) {
		ctx, s := t.Context(), r.shard(r.follower)
		// There are enough calls for the writes to share requests.
		others := func() time.Duration {
			began := time.Now()
			harness.Concurrently(32, func(k int) {
				var err error
				key := fmt.Sprint("cold/", k)
				switch k % 4 {
				case 0:
					_, err = s.Get(ctx, "hot")
				case 1:
					_, err = s.Put(ctx, key, nil, nil)
				case 2:
					_, err = s.Update(ctx, key, countUp)
				case 3:
					_, err = s.TryLock(ctx, fmt.Sprint(key, began), nil)
				}
				if err != nil {
					t.Errorf("call %d: %v", k, err)
				}
			})
			return time.Since(began)
		}
		alone := others()
		stop := r.loop(r.owner)
		r.starve(r.clients[0], func() {
			var waiting sync.WaitGroup
			waiting.Go(func() { r.update(r.follower) }) // stops after the turn
			if during := others(); during > 2*alone {
				t.Errorf("the other calls took %v during the turn, want about %v", during, alone)
			}
			waiting.Wait()
		})
		stop()
		if expired := harness.Total(r.Cluster, harness.SessionsExpired); expired > 0 {
			t.Errorf("%d sessions expired, want none", expired)
		}
	})
}
