//go:build integration

package ownership_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/oarlock/oarlock/node/nodetest"
)

// A client whose polls are parked learns promptly of a change and of a forced release, also when
// the node that holds the polls has gone.
func TestParkedPolls(t *testing.T) {
	for name, tc := range map[string]struct {
		fault          func(c *nodetest.Cluster, owner int)
		change, notice time.Duration
	}{
		"Healthy":    {func(*nodetest.Cluster, int) {}, 50 * time.Millisecond, 50 * time.Millisecond},
		"Shutdown":   {func(c *nodetest.Cluster, owner int) { c.Shutdown(owner) }, time.Second, time.Second},
		"SilentLink": {func(c *nodetest.Cluster, owner int) { c.Drop(3, owner) }, 1600 * time.Millisecond, 11 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.New(t, 4, &nodetest.Options{Shards: 1, NoReplicas: 1})
				c.AwaitSettled()
				client, changed := c.Node(3).Shard("k"), make(chan struct{})
				lock, err := client.Lock(t.Context(), "l", nil)
				if err != nil {
					t.Fatal(err)
				}
				go func() {
					for _, err := range client.Watch(t.Context(), "k", nil) {
						if err == nil {
							close(changed)
						}
						return
					}
				}()
				time.Sleep(12100 * time.Millisecond)
				owner := c.AwaitOwner(1)
				tc.fault(c, owner)
				other := c.Node((owner + 1) % 3).Shard("k")
				expect := func(what string, err error, arrived <-chan struct{}, limit time.Duration) {
					select {
					case <-arrived:
					case <-time.After(limit):
						t.Errorf("no %s arrived within %v; the write returned %v", what, limit, err)
					}
				}
				_, err = other.Put(t.Context(), "k", nil, nil)
				expect("change", err, changed, tc.change)
				if err := lock.Check(); err != nil {
					t.Fatal(err)
				}
				expect("notice", other.ForceRelease(t.Context(), "l", lock.Token()), lock.Done(), tc.notice)
			})
		})
	}
}
