//go:build integration

package limit_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/limit"
	"github.com/oarlock/oarlock/node/nodetest"
)

// wantFairTurns lets some goroutines of every node wait for one key, while the rate adds the given number of
// tokens. The nodes must get those tokens and no more, and each node at least a share of its equal part.
func wantFairTurns(t *testing.T, c *nodetest.Cluster, interval time.Duration, waiters, tokens int, share float64) {
	t.Helper()
	key := fmt.Sprintf("one token in %v, %d waiters", interval, waiters)
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(tokens)*interval)
	defer cancel()
	var mu sync.Mutex // guards turns and total
	turns, total, began := make([]int, c.Len()), 0, time.Now()
	var wg sync.WaitGroup
	for i, n := range c.Nodes() {
		l := limiter(t, n, limit.Rate{Count: 1, Per: interval}, nil)
		for range waiters {
			wg.Go(func() {
				for l.Wait(ctx, key, 1) == nil {
					mu.Lock()
					turns[i]++
					total++
					if allowed := 1 + int(time.Since(began)/interval); total > allowed {
						t.Errorf("%s: got %d turns after %v, want at most %d", key, total, time.Since(began), allowed)
					}
					mu.Unlock()
				}
			})
		}
	}
	wg.Wait()
	if least := int(share * float64(tokens/c.Len())); total < tokens*95/100 || slices.Min(turns) < least {
		t.Errorf("%s: got %v turns, want %d in all, and at least %d on each node", key, turns, tokens, least)
	}
}

// Waiting nodes share the whole rate equally, at any rate and even with one caller each.
func TestLimiter_WaitIsFair(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		for _, milliseconds := range []int{5, 25, 50, 70, 100, 110, 500} {
			for _, waiters := range []int{1, 4} {
				wantFairTurns(t, c, time.Duration(milliseconds)*time.Millisecond, waiters, 80, 0.75)
			}
		}
		wantFairTurns(t, c, 5*time.Second, 1, 12, 0.75)
	})
}

// A node gets its share although its requests take longer than any lead.
func TestLimiter_WaitIsFairAtADistance(t *testing.T) {
	withCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		for near := range client {
			c.Delay(client, near, 110*time.Millisecond, 0)
		}
		wantFairTurns(t, c, 500*time.Millisecond, 1, 80, 0.75)
	})
}
