package membership

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"
)

func TestMembership_Join(t *testing.T) {
	// A DNS name stands for all its addresses. Addresses without a listener and the node's own
	// address do no harm. Names are resolved repeatedly, because they may change.
	t.Run("NameWithSeveralAddresses", func(t *testing.T) {
		withCluster(t, func(t *testing.T, w *testCluster) {
			var mu sync.Mutex
			known := []string{"10.0.0.99", "10.0.0.2"}
			names := func(c *Config) {
				c.Lookup = func(_ context.Context, host string) ([]string, error) {
					mu.Lock()
					defer mu.Unlock()
					if host != "app.internal" {
						return nil, errors.New("no such host: " + host)
					}
					return slices.Clone(known), nil
				}
			}
			seeds := []string{"app.internal:7400", "other.internal:7400"}
			b := w.start(record(2, addrOf(2)), seeds, names)
			time.Sleep(10 * time.Second)
			a := w.start(record(1, addrOf(1)), nil, names)
			time.Sleep(10 * time.Second)
			if len(b.Members()) != 1 {
				t.Fatal("found somebody without an address")
			}
			mu.Lock()
			known = append(known, "10.0.0.1")
			mu.Unlock()
			took := w.until(3*time.Second, "they see each other", func() bool { return converged([]*testNode{a, b}) })
			t.Log("found after", took)
		})
	})
	// A hanging lookup delays the other seeds only briefly, and does not block Close.
	t.Run("HangingLookup", func(t *testing.T) {
		withCluster(t, func(t *testing.T, w *testCluster) {
			a := w.start(record(1, addrOf(1)), nil)
			b := w.start(record(2, addrOf(2)), []string{"hang.internal:7400", addrOf(1)}, func(c *Config) {
				c.Lookup = func(ctx context.Context, _ string) ([]string, error) {
					<-ctx.Done()
					return nil, ctx.Err()
				}
			})
			w.until(2*lookupWait, "they see each other", func() bool { return converged([]*testNode{a, b}) })
			start := time.Now()
			_ = b.Close()
			if took := time.Since(start); took > time.Second {
				t.Errorf("close took %v", took)
			}
		})
	})
	// The first node to start waits for the others indefinitely, because the seed may start last.
	t.Run("SeedComesLast", func(t *testing.T) {
		withCluster(t, func(t *testing.T, w *testCluster) {
			seeds := []string{addrOf(1), addrOf(2), addrOf(3)}
			c := w.start(record(3, addrOf(3)), seeds)
			time.Sleep(time.Hour)
			b := w.start(record(2, addrOf(2)), seeds)
			time.Sleep(time.Minute)
			a := w.start(record(1, addrOf(1)), seeds)
			w.until(3*time.Second, "all see each other", func() bool { return converged([]*testNode{a, b, c}) })
		})
	})
	// Only a limited number of addresses is tried at once, but all are tried eventually.
	t.Run("ManySeeds", func(t *testing.T) {
		withCluster(t, func(t *testing.T, w *testCluster) {
			var seeds []string
			for i := range 3 * maxTargets {
				seeds = append(seeds, "10.1.0.1:"+strconv.Itoa(1000+i))
			}
			b := w.start(record(2, addrOf(2)), append(seeds, addrOf(1)))
			a := w.start(record(1, addrOf(1)), nil)
			w.until(time.Minute, "they see each other", func() bool { return converged([]*testNode{a, b}) })
		})
	})
	// A seed does not queue behind the silent former addresses of many dead members, and is retried
	// while those attempts are pending.
	t.Run("SilentPeers", func(t *testing.T) {
		for _, late := range []time.Duration{0, 3 * time.Second} {
			withCluster(t, func(t *testing.T, w *testCluster) {
				var gone []string
				for i := range 128 {
					gone = append(gone, "10.2.0.1:"+strconv.Itoa(1000+i))
					w.net.Isolate(gone[i])
				}
				b := w.start(record(2, addrOf(2)), []string{addrOf(1)}, func(c *Config) {
					c.Peers = func() []string { return gone }
				})
				time.Sleep(late)
				a := w.start(record(1, addrOf(1)), nil)
				w.until(3*time.Second, "they see each other", func() bool { return converged([]*testNode{a, b}) })
			})
		}
	})
}
