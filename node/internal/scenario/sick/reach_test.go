//go:build integration

package sick_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

const defaultTTL = 5 * sec

// A partialPartition cuts some links of a cluster. Node 0 is the owner, and the last node is a client.
type partialPartition struct {
	voters, clients int
	cuts            [][2]int
	refused         bool // the cuts refuse connections instead of dropping packets
}

// partialPartitions leave the client two relays away from the owner.
func partialPartitions() map[string]partialPartition {
	return map[string]partialPartition{
		"Dropped":       {voters: 3, clients: 1, cuts: [][2]int{{3, 0}, {3, 1}, {2, 0}}},
		"Refused":       {voters: 3, clients: 1, cuts: [][2]int{{3, 0}, {3, 2}, {1, 0}}, refused: true},
		"FiveVoters":    {voters: 5, clients: 1, cuts: [][2]int{{5, 0}, {5, 1}, {5, 2}, {3, 0}, {4, 0}, {3, 1}, {4, 1}}},
		"OnlyOneOfFive": {voters: 5, clients: 1, cuts: [][2]int{{5, 0}, {5, 1}, {5, 2}, {5, 3}, {4, 0}, {4, 1}}},
	}
}

func (p partialPartition) run(t *testing.T, f func(t *testing.T, c *nodetest.Cluster, owner, client *node.Shard)) {
	o := &nodetest.Options{Shards: 1, NoReplicas: p.clients, Config: func(_ int, c *node.Config) { c.Replicas = p.voters }}
	harness.Run(t, p.voters+p.clients, o, func(t *testing.T, c *nodetest.Cluster) {
		c.PinOwner(1, 0)
		time.Sleep(sec)
		defer c.Heal()
		f(t, c, c.Node(0).ShardAt(1), c.Node(c.Len()-1).ShardAt(1))
	})
}

func (p partialPartition) cut(c *nodetest.Cluster) {
	for _, link := range p.cuts {
		if p.refused {
			c.Reject(link[0], link[1])
		} else {
			c.Drop(link[0], link[1])
		}
	}
}

// holdEachKind acquires every kind of grant of the implicit session, under the name of its kind.
func holdEachKind(t *testing.T, s *node.Shard) (kinds []harness.HoldKind, holds []harness.Held) {
	for _, kind := range harness.HoldKinds() {
		if kind.Fenced && kind.Name != "OwnSession" {
			kinds = append(kinds, kind)
			holds = append(holds, must(kind.Acquire(t.Context(), s, kind.Name))(t))
		}
	}
	return kinds, holds
}

// A client whose session the voters keep alive can also release, receive a grant and be asked to release,
// within a TTL of the cuts. Its watches continue too.
func TestReach_TwoRelays(t *testing.T) {
	for name, p := range partialPartitions() {
		t.Run(name, func(t *testing.T) {
			p.run(t, func(t *testing.T, c *nodetest.Cluster, owner, client *node.Shard) {
				kinds, holds := holdEachKind(t, client)
				kept, awaited := harness.MustLock(t, client, "kept"), harness.MustLock(t, owner, "awaited")
				ctx := harness.Within(t, sec+defaultTTL)
				granted, watched := make(chan error, 1), make(chan error, 1)
				go func() { // Stops with ctx.
					_, err := client.Lock(ctx, "awaited", nil)
					granted <- err
				}()
				go func() { watched <- awaitKey(harness.Within(t, 2*defaultTTL), client, "key") }() // Stops at its deadline.
				time.Sleep(sec)

				p.cut(c)
				harness.WantErr(t, "unlock at the owner", awaited.Unlock(ctx), nil)
				harness.WantErr(t, "request to release", owner.RequestRevoke(ctx, "kept"), nil)
				harness.MustPut(t, owner, "key", "value")
				harness.Concurrently(len(kinds), func(i int) {
					harness.WantErr(t, "release of "+kinds[i].Name, holds[i].Release(ctx), nil)
					_, err := kinds[i].Acquire(ctx, owner, kinds[i].Name)
					harness.WantErr(t, "next "+kinds[i].Name, err, nil)
				})
				harness.WantErr(t, "waiter", <-granted, nil)
				select {
				case <-kept.Revoked():
				case <-ctx.Done():
					t.Error("got no request to release")
				}
				harness.WantErr(t, "watch", <-watched, nil)
				time.Sleep(2 * defaultTTL)
				harness.WantErr(t, "later unlock", kept.Unlock(harness.Within(t, sec)), nil)
			})
		})
	}
}

// Whichever links are cut, a release frees the lock and a forced release reaches the holder in about a TTL.
func TestReach_RandomCuts(t *testing.T) {
	for _, seed := range harness.Seeds(4, 200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		p := partialPartition{voters: 3 + 2*rng.IntN(2), clients: 1 + rng.IntN(2), refused: rng.IntN(4) == 0}
		quorum := rng.Perm(p.voters - 1)
		for k := range p.voters + p.clients {
			for i := range k {
				keepsOwner := i == 0 && k < p.voters && quorum[k-1] < p.voters/2
				if !keepsOwner && (i == 0 || rng.IntN(5) < 2) {
					p.cuts = append(p.cuts, [2]int{i, k})
				}
			}
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			p.run(t, func(t *testing.T, c *nodetest.Cluster, owner, client *node.Shard) {
				released, forced := harness.MustLock(t, client, "released"), harness.MustLock(t, client, "forced")
				c.Track("released", released)
				p.cut(c)
				time.Sleep(time.Duration(rng.IntN(3)) * 3 * sec)
				began := time.Now()
				_ = released.Unlock(harness.Within(t, ms))                    // The release continues in the background.
				_ = owner.ForceRelease(t.Context(), "forced", forced.Token()) // The session may have expired.
				harness.WantLost(t, "forced lock", forced, began, defaultTTL)
				if took := harness.FreeAfter(t, c, owner, "released", began); took > defaultTTL*6/5 {
					t.Errorf("%+v: got the lock after %v, with the session %v", p, took, harness.Inspect(c.Node(c.Len()-1)).Sessions())
				}
			})
		})
	}
}

func awaitKey(ctx context.Context, s *node.Shard, key string) error {
	for e, err := range s.Watch(ctx, key, nil) {
		if err != nil || e.Record.Key == key {
			return err
		}
	}
	return ctx.Err()
}

// A holder learns of a forced release from its renewals although the shard has no owner, and keeps its
// other grants.
func TestReach_ForcedWithoutOwner(t *testing.T) {
	apart := [][2]int{{0, 1}, {0, 2}, {1, 2}}
	for name, x := range map[string]struct {
		partialPartition
		delegated bool
	}{
		"Direct":    {partialPartition: partialPartition{voters: 3, clients: 1, cuts: apart}},
		"Delegated": {partialPartition{voters: 3, clients: 2, cuts: append(apart, [][2]int{{4, 0}, {4, 1}, {4, 2}}...)}, true},
	} {
		t.Run(name, func(t *testing.T) {
			x.run(t, func(t *testing.T, c *nodetest.Cluster, owner, client *node.Shard) {
				if x.delegated {
					c.Reject(4, 0)
					c.Reject(4, 1)
					c.Reject(4, 2)
				}
				kinds, holds := holdEachKind(t, client)
				kept := harness.MustLock(t, client, "kept")
				time.Sleep(sec)
				for i := range c.Len() - 1 {
					c.Reject(c.Len()-1, i)
				}
				for i, kind := range kinds {
					harness.WantErr(t, "force", owner.ForceRelease(t.Context(), kind.Name, holds[i].Token()), nil)
				}
				forced := time.Now()
				time.Sleep(50 * ms)
				x.cut(c)
				time.Sleep(sec) // The owner's lease ends.
				c.Heal()
				x.cut(c)
				time.Sleep(defaultTTL - time.Since(forced))
				for i, kind := range kinds {
					harness.WantErr(t, "forced "+kind.Name, holds[i].Check(), node.ErrLost)
				}
				time.Sleep(sec)
				harness.WantErr(t, "other lock", kept.Check(), nil)
			})
		})
	}
}

// Voters that have restarted since a forced release still report it.
func TestReach_ForcedBeforeRestarts(t *testing.T) {
	p := partialPartition{voters: 3, clients: 1, cuts: [][2]int{{0, 1}, {0, 2}, {1, 2}}}
	p.run(t, func(t *testing.T, c *nodetest.Cluster, owner, client *node.Shard) {
		const ttl = 20 * sec
		lock := harness.LockFor(t, client, "l", ttl)
		for i := range 3 {
			c.Reject(3, i)
		}
		harness.WantErr(t, "force", owner.ForceRelease(t.Context(), "l", lock.Token()), nil)
		forced := time.Now()
		for i := range 3 {
			time.Sleep(sec)
			c.Close(i)
			c.Restart(i)
		}
		time.Sleep(2 * sec)
		p.cut(c)
		time.Sleep(sec)
		for i := range 3 {
			c.HealLink(3, i)
		}
		harness.WantLost(t, "forced lock", lock, forced, ttl)
	})
}

// A job that finishes during an outage is recorded afterwards, although no voter saw the outage begin.
func TestOutage_RestartedVoters(t *testing.T) {
	for name, afterwards := range map[string]func(c *nodetest.Cluster, owner int){
		"SameOwner": func(*nodetest.Cluster, int) {},
		"HandOver":  func(c *nodetest.Cluster, owner int) { c.Shutdown(owner) },
		"Crash":     (*nodetest.Cluster).Kill,
	} {
		t.Run(name, func(t *testing.T) {
			harness.Run(t, 4, &nodetest.Options{Shards: 1, NoReplicas: 1}, func(t *testing.T, c *nodetest.Cluster) {
				_, err := c.Node(3).ShardAt(1).RunOnce(t.Context(), "job", nil, func(context.Context, *node.Run) ([]byte, error) {
					for i := range 3 {
						c.Kill(i)
						c.Reject(i, (i+1)%3)
						c.Reject(i, 3)
					}
					for i := range 3 {
						c.Restart(i)
					}
					time.Sleep(5 * sec)
					return []byte("first"), nil
				})
				harness.WantErr(t, "run during the outage", err, node.ErrUnknown)
				for i := range 3 {
					c.HealLink(i, (i+1)%3)
				}
				owner := c.AwaitOwner(1)
				defer time.AfterFunc(holderReturnsAfter, c.Heal).Stop()
				time.Sleep(500 * ms)
				afterwards(c, owner)
				got, err := c.Node((owner+1)%3).ShardAt(1).RunOnce(harness.Within(t, time.Minute), "job", nil, harness.JobResult("second"))
				if string(got) != "first" {
					t.Errorf("got %q and %v, want the result of the first run", got, err)
				}
			})
		})
	}
}
