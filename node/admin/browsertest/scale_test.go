package browsertest

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/admin"
)

// With 512 shards and 100,000 locks, the answers stay small and paging finds every lock. The test
// logs the time of each request, which goes to a new handler so that no result is cached.
func TestDashboard_Scale(t *testing.T) {
	if os.Getenv("OARLOCK_NIGHTLY") == "" {
		t.Skip("set OARLOCK_NIGHTLY=1 to run 512 shards")
	}
	const shards, locks = 512, 100_000
	c, began := patientConfig(shards), time.Now()
	// Three replicas of each shard take most of two cores, so they need a machine without other load.
	if os.Getenv("OARLOCK_REPLICATED") == "" {
		c.Replicas, c.ElectionTimeout = 1, 10*time.Second
	}
	cl, ctx := newCluster(t, 3, c), t.Context()
	t.Logf("the cluster is ready after %v", time.Since(began))
	var wg sync.WaitGroup
	const callers = 2048
	for caller := range callers {
		wg.Go(func() { // stops after its share of the locks
			for i := caller; i < locks; i += callers {
				must(cl.nodes[i%2].ShardAt(1+i%shards).TryLock(ctx, fmt.Sprint("invoice/", i), nil))
			}
		})
	}
	wg.Wait()
	t.Logf("the locks are held after %v", time.Since(began))
	for i := range 6 {
		go cl.nodes[0].ShardAt(shards-i/2).Lock(ctx, fmt.Sprint("invoice/", shards-1-i/2), nil) // stops with the test
	}

	client := &admin.Client{URL: cl.url, Token: token}
	began, found := time.Now(), 0
	for q := (admin.Query{Limit: 1000}); ; {
		page := must(client.Locks(ctx, q))
		found += len(page.Items)
		q.Cursor = page.Next
		if page.Next == "" {
			break
		}
	}
	t.Logf("%-24s %8v", "all pages of locks", time.Since(began).Round(time.Millisecond))
	if found != locks {
		t.Errorf("got %d locks, want %d", found, locks)
	}
	for _, path := range []string{
		"v1/status", "v1/shards", "v1/locks", "v1/locks?waiting=true", "v1/lock-summary",
		"ui/overview", "ui/shards", "ui/locks", "ui/jobs", "ui/keys", "ui/cron", "ui/services",
	} {
		var times []time.Duration
		for range 5 {
			_, url := serve(t, cl.nodes[0])
			req := must(http.NewRequestWithContext(ctx, http.MethodGet, url+"/"+path, nil))
			req.Header.Set("Authorization", "Bearer "+token)
			began := time.Now()
			resp, err := http.DefaultClient.Do(req)
			check(err)
			size := must(io.Copy(io.Discard, resp.Body))
			resp.Body.Close()
			times = append(times, time.Since(began).Round(time.Millisecond))
			if resp.StatusCode != http.StatusOK || size > 400<<10 {
				t.Errorf("%s: got status %d and %d bytes, want 200 and at most 400 KiB", path, resp.StatusCode, size)
			}
		}
		slices.Sort(times)
		t.Logf("%-24s %v", path, times)
	}

	b := newBrowser(t)
	b.open(cl.url + "/#token=" + token)
	b.await("every shard has an owner", "document.querySelectorAll('#grid .owner').length == 513")
	b.screenshot("scale-overview")
	b.open(cl.url + "/ui/locks")
	b.awaitText("100,000")
	b.screenshot("scale-locks")
}
