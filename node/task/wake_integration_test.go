//go:build integration

package task_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

// No fault loses a wake-up that was acknowledged. All wake-ups of a round come at about the time of its fault,
// and are checked before the next round, so that later wake-ups seldom hide a loss.
func TestSet_Wake_RandomFaults(t *testing.T) {
	t.Parallel()
	keys := keysNamed("key-", 12)
	for _, seed := range harness.Seeds(1, 20) {
		t.Run(fmt.Sprint("Seed", seed), func(t *testing.T) {
			withLedgers(t, keys, func(t *testing.T, l *ledger) {
				random := rand.New(rand.NewPCG(seed, xxhash.Sum64String(t.Name())))
				faults := l.faults(keys)
				for _, i := range random.Perm(len(faults))[:harness.Scale(2, len(faults))] {
					t.Log(faults[i].name)
					l.behave(time.Duration(random.IntN(600))*time.Millisecond, nil)
					var posters sync.WaitGroup
					for k := range 4 * len(keys) {
						delay := time.Duration(random.IntN(20)) * 50 * time.Millisecond
						posters.Go(func() { // Stops at the deadline.
							time.Sleep(delay)
							ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
							defer cancel()
							err := l.tryPost(ctx, l.client, keys[k%len(keys)])
							if err != nil && !errors.Is(err, node.ErrNoQuorum) && !errors.Is(err, node.ErrUnknown) {
								t.Errorf("Wake: %v", err)
							}
						})
					}
					time.Sleep(time.Duration(random.IntN(1200)) * time.Millisecond)
					faults[i].do(random.IntN(3))
					posters.Wait()
					l.AwaitReady()
					l.wantHandled(time.Minute)
				}
				// The keys of a crashed worker have no holder until its session has expired.
				l.Await("the deletion of all wake-ups", harness.Throttle(func() bool { return l.records() == 0 }))
			})
		})
	}
}

type fault struct {
	name string
	do   func(victim int)
}

func (l *ledger) faults(keys []string) []fault {
	crash := func(victims ...int) {
		for _, i := range victims {
			l.Kill(i)
		}
		time.Sleep(4 * time.Second)
		for _, i := range victims {
			l.Restart(i)
		}
		for _, i := range victims {
			l.start(i)
		}
	}
	return []fault{
		{"a handover", l.restart},
		{"a crash", func(i int) { crash(i) }},
		{"a lost quorum", func(i int) { crash(i, (i+1)%3) }},
		{"a partition", func(i int) {
			l.Isolate(i)
			time.Sleep(6 * time.Second)
			l.Heal()
		}},
		{"failures", func(int) {
			l.behave(0, errors.New("connection refused"))
			time.Sleep(2 * time.Second)
			l.behave(0, nil)
		}},
		{"pauses and restarts", func(i int) {
			ctx, set := l.t.Context(), l.at(i).set
			for _, key := range keys {
				must(l.t, errors.Join(set.Pause(ctx, key), set.Resume(ctx, key), set.Restart(ctx, key)))
			}
		}},
	}
}
