package admin_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// walk reads all pages of a listing, and returns the items' labels and the number of pages.
func walk[T any](t *testing.T, list func(context.Context, admin.Query) (admin.Page[T], error), q admin.Query, label func(T) string) (labels []string, pages int) {
	for {
		page := must(list(t.Context(), q))
		for _, item := range page.Items {
			labels = append(labels, label(item))
		}
		q.Cursor, pages = page.Next, pages+1
		if page.Next == "" {
			return labels, pages
		}
	}
}

// Pages of any size yield each item once and in order, across more shards than one window reads.
func TestClient_Paging(t *testing.T) {
	harness.Run(t, 1, &nodetest.Options{Shards: 18}, func(t *testing.T, c *nodetest.Cluster) {
		n, ctx := c.Node(0), t.Context()
		s := serve(t, n, tokens())
		label := func(shard int, name admin.Text) string { return fmt.Sprint(shard, " ", name) }
		var want []string
		for _, id := range []int{1, 3, 16, 18} {
			for _, name := range []string{"a/", "a/\x00", "a/\xff", "b"} {
				shard := n.ShardAt(id)
				must(shard.Put(ctx, name, nil, nil))
				must(shard.Lock(ctx, name, nil))
				harness.MustRun(t, shard, name, nil)
				if name != "b" {
					want = append(want, label(id, admin.Text(name)))
				}
			}
		}
		recordLabel := func(r admin.Record) string { return label(r.Shard, r.Key) }
		for _, limit := range []int{1, 3, 5, 12} {
			q := admin.Query{Prefix: "a/", Limit: limit}
			records, pages := walk(t, s.Records, q, recordLabel)
			locks, _ := walk(t, s.Locks, q, func(l admin.Lock) string { return label(l.Shard, l.Name) })
			jobs, _ := walk(t, s.Jobs, q, func(j admin.Job) string { return label(j.Shard, j.Name) })
			if diff := cmp.Diff([][]string{want, want, want}, [][]string{records, locks, jobs}); diff != "" || pages != (len(want)+limit-1)/limit {
				t.Errorf("limit %d: got %d pages (-want +got):\n%s", limit, pages, diff)
			}
		}

		for i := range 5 {
			must(s.Put(ctx, admin.Where{Shard: 2}, fmt.Sprint("large/", i), slices.Repeat([]byte("x"), 512<<10), nil))
		}
		if got, pages := walk(t, s.Records, admin.Query{Prefix: "large/", Values: true}, recordLabel); len(got) != 5 || pages != 3 {
			t.Errorf("large values: got %q in %d pages, want 5 records in 3 pages", got, pages)
		}
		s.want("GET v1/jobs?prefix=a&cursor=1.eg", "", 200, `"shard":3`) // The cursor lies after the prefix.
		s.want("GET v1/locks?cursor=nonsense", "", 400, "cursor")
		s.want("GET v1/locks?limit=1001", "", 400, "1 to 1000")
		s.want("GET v1/jobs?state=finished", "", 400, "waiting, running or done")
		s.want("GET v1/jobs?state=running", "", 200, `{"items":[]}`)
		next := attribute(s.want("GET ui/keys?prefix=a&limit=2", "", 200, "Next page").body, `rel="next" href`, "keys")
		s.want("GET ui/"+next, "", 200, "First page")
	})
}

// A listing names the shards that do not answer, and still has the items of the others.
func TestClient_UnavailableShards(t *testing.T) {
	harness.Run(t, 2, &nodetest.Options{Shards: 2}, func(t *testing.T, c *nodetest.Cluster) {
		survivor := c.Owner(2)
		n, ctx := c.Node(survivor), t.Context()
		s := serve(t, n, tokens())
		must(n.ShardAt(2).Lock(ctx, "kept", nil))
		c.Kill(1 - survivor)

		if got := must(s.Locks(ctx, admin.Query{})); len(got.Items) != 1 || !slices.Equal(got.Unavailable, []int{1}) {
			t.Errorf("locks: got %+v, want one lock and shard 1 unavailable", got)
		}
		if got := must(s.LockSummary(ctx)); got.Locks != 1 || !slices.Equal(got.Unavailable, []int{1}) {
			t.Errorf("summary: got %+v, want one lock and shard 1 unavailable", got)
		}
		_, err := s.Locks(ctx, admin.Query{Where: admin.Where{Shard: 1}})
		harness.WantErr(t, "list only the lost shard", err, node.ErrNoQuorum)
		if got := must(s.Status(ctx)); got.Healthy || got.Verdict != node.VerdictUnavailable || got.ShardsWithoutOwner != 1 {
			t.Errorf("status: got %+v, want one shard without an owner", got)
		}
		s.want("GET ui/overview", "", 200, "no owner answers for 1 of 2 shards")
		s.want("GET ui/keys", "", 200, "no answer from shard 1")
		s.want("GET ui/services", "", 503, "data-refresh")
	})
}
