//go:build integration

package ownership_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// remoteWriter returns the owner of shard 1, and another node that has a session with that shard.
func remoteWriter(t *testing.T, c *nodetest.Cluster) (owner, writer int) {
	t.Helper()
	owner = c.AwaitOwner(1)
	writer = harness.Others(c, owner)[0]
	harness.MustPut(t, c.Node(writer).ShardAt(1), "first", "")
	return owner, writer
}

// Concurrent writers on one node share requests, and each writer gets its own result.
func TestBatch_Shared(t *testing.T) {
	const callers, rounds = 300, 3
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		_, i := remoteWriter(t, c)
		before := c.Node(i).Stats()
		harness.Concurrently(callers, func(k int) {
			for round := 1; round <= rounds; round++ {
				if sum, err := c.Node(i).ShardAt(1).Add(t.Context(), fmt.Sprint(k), int64(k)); err != nil || sum != int64(round*k) {
					t.Errorf("add %d: got %d, %v, want %d", k, sum, err, round*k)
				}
			}
		})
		if sent := c.Node(i).Stats().RequestsSent - before.RequestsSent; sent >= callers*rounds {
			t.Errorf("%d requests for %d writes, want fewer", sent, callers*rounds)
		}
	})
}

// Each operation of a batch is applied exactly once, whatever happens to the batch in transit.
func TestBatch_DoneOnce(t *testing.T) {
	const callers = 30
	for name, fault := range map[string]func(c *nodetest.Cluster, owner, writer int){
		"AnswerLost":  func(c *nodetest.Cluster, owner, writer int) { c.PartitionOneWay(owner, writer) },
		"Reset":       func(c *nodetest.Cluster, owner, writer int) { c.Reject(owner, writer) },
		"OwnerKilled": func(c *nodetest.Cluster, owner, _ int) { c.Kill(owner) },
		"OwnerLeaves": func(c *nodetest.Cluster, owner, _ int) { c.Shutdown(owner) },
	} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(time.Minute)}, func(t *testing.T, c *nodetest.Cluster) {
				owner, i := remoteWriter(t, c)
				c.Delay(owner, i, 50*time.Millisecond, 0)
				s := c.Node(i).ShardAt(1)
				harness.Concurrently(callers+1, func(k int) {
					if k == callers {
						time.Sleep(40 * time.Millisecond)
						fault(c, owner, i)
					} else if _, err := s.Add(harness.Within(t, time.Minute), "sum", 1); err != nil {
						t.Errorf("add: %v", err)
					}
				})
				c.Heal()
				if r, err := s.Get(harness.Within(t, time.Minute), "sum"); err != nil || string(r.Value) != fmt.Sprint(callers) {
					t.Errorf("got %q, %v, want %d", r.Value, err, callers)
				}
			})
		})
	}
}

// A caller that cancels an applied write learns at once that the outcome is unknown, whether it
// cancels before or after its batch does.
func TestBatch_GivenUp(t *testing.T) {
	for name, after := range map[string]time.Duration{"UnderWay": time.Second, "TimedOut": 1501 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(time.Minute)}, func(t *testing.T, c *nodetest.Cluster) {
				owner, i := remoteWriter(t, c)
				c.PartitionOneWay(owner, i)
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(after, cancel)
				began := time.Now()
				harness.Concurrently(30, func(k int) {
					_, err := c.Node(i).ShardAt(1).Put(ctx, fmt.Sprint(k), nil, nil)
					if took := time.Since(began); !errors.Is(err, node.ErrUnknown) || took != after {
						t.Errorf("got %v after %v, want ErrUnknown after %v", err, took, after)
					}
				})
				c.Heal()
			})
		})
	}
}

// A RequestTimeout that is shorter than one attempt applies to batched callers as it does to a
// single caller.
func TestBatch_ShortTimeout(t *testing.T) {
	o := &nodetest.Options{Config: func(_ int, c *node.Config) { c.RequestTimeout = time.Second }}
	harness.Run(t, 3, o, func(t *testing.T, c *nodetest.Cluster) {
		owner, i := remoteWriter(t, c)
		c.Drop(owner, i)
		began := time.Now()
		harness.Concurrently(30, func(int) {
			_, err := c.Node(i).ShardAt(1).Put(t.Context(), "k", nil, nil)
			if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || took != time.Second {
				t.Errorf("got %v after %v, want the deadline after 1s", err, took)
			}
		})
		c.Heal()
	})
}

// A nearly full disk rejects the puts of a batch but not its locks.
func TestBatch_LowSpace(t *testing.T) {
	harness.Run(t, 3, nil, func(t *testing.T, c *nodetest.Cluster) {
		owner, i := remoteWriter(t, c)
		c.Disk(owner).Low(true)
		time.Sleep(2 * time.Second)
		s := c.Node(i).ShardAt(1)
		harness.MustLock(t, s, "just before")
		harness.Concurrently(30, func(k int) {
			if k%2 == 0 {
				_, err := s.Lock(t.Context(), fmt.Sprint(k), nil)
				harness.WantErr(t, "lock", err, nil)
			} else if _, err := s.Put(t.Context(), "k", nil, nil); !errors.Is(err, node.ErrNoSpace) || errors.Is(err, node.ErrUnknown) {
				t.Errorf("put: got %v, want ErrNoSpace, and known not to be done", err)
			}
		})
	})
}

// Batched callers that give up during an outage learn that nothing was written, as a single caller
// would.
func TestBatch_NeverSent(t *testing.T) {
	harness.Run(t, 3, &nodetest.Options{Config: harness.SessionTTL(5 * time.Minute)}, func(t *testing.T, c *nodetest.Cluster) {
		_, i := remoteWriter(t, c)
		c.Isolate(i)
		time.Sleep(20 * time.Second) // until its connections are given up
		for range 10 {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(500*time.Millisecond, cancel)
			harness.Concurrently(10, func(int) {
				if _, err := c.Node(i).ShardAt(1).Put(ctx, "k", nil, nil); err == nil || errors.Is(err, node.ErrUnknown) {
					t.Errorf("got %v, want an error that says it was not done", err)
				}
			})
		}
		c.Heal()
	})
}
