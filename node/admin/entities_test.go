package admin_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
	"github.com/oarlock/oarlock/node/pool"
)

// The API and the dashboard lead from a kind to its failing alarm and messages, and escape what the
// entity stores.
func TestEntities(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		n, ctx := c.Node(0), t.Context()
		s := serve(t, n, tokens())
		s.want("GET ui/entities", "", 200, "no kinds")
		carts := must(entity.Open[int](ctx, n, "carts", &entity.Options{Pool: must(pool.Open(ctx, n, "shop", 1))}))
		carts.OnAlarm(func(context.Context, *entity.Entity[int]) error { return errors.New("<no mail>") })
		go carts.Serve(ctx) // stops with the test
		bill := entity.Define(carts, "bill", func(context.Context, *entity.Entity[int], int) (int, error) { return 0, errors.New("<no card>") })
		must(entity.Define(carts, "fill", func(ctx context.Context, e *entity.Entity[int], items int) (int, error) {
			e.State = items
			e.SetAlarm(time.Now())
			return 0, errors.Join(bill.Send(ctx, "b", 1), bill.Send(ctx, "b", 2))
		}).Call(ctx, "a\xff", 42))
		time.Sleep(12 * time.Second)

		if got := must(s.EntityKinds(ctx)); len(got) != 1 || got[0].Pool != "shop" || got[0].Overdue != 1 || got[0].Oldest[0].Key != "a\xff" {
			t.Errorf("got %+v, want one kind with one overdue alarm", got)
		}
		if got := must(s.Entity(ctx, "carts", "a\xff")); *got.State != "42" || got.Holder != "node-0" || got.Alarm.Failures != 4 {
			t.Errorf("got %+v with the alarm %+v, want 42 on node-0 and four failures", got, got.Alarm)
		}
		s.want("GET ui/entities", "", 200, "entity?key=a%FF&amp;kind=carts")
		for _, part := range []string{"<pre>42</pre>", "&lt;no mail&gt;", "<dd>0 of pool", "&lt;no card&gt;", "discard-message?id="} {
			s.want("GET ui/entity?kind=carts&key=a%FF", "", 200, part)
		}
		s.want("GET ui/entity?kind=carts&key=b", "", 200, "Nothing is stored")
		s.want("GET ui/entities", "", 200, "2 overdue messages")
		id := must(s.EntityMessages(ctx, "carts", "a\xff"))[0].ID
		s.want("GET ui/discard-message?kind=carts&key=a%FF&id="+id, "", 200, "<dd class=\"code\">"+id)
		check(s.DiscardMessage(ctx, "carts", "a\xff", id))
		if got := must(s.EntityKinds(ctx))[0]; got.OverdueMessages != 1 || got.Messages[0].Request != "2" {
			t.Errorf("got %+v, want only the second message", got)
		}
		s.want("POST v1/discard-message?kind=carts&key=a&id=1", "", 400, "hexadecimal")
		s.want("GET v1/entity?kind=other&key=b", "", 404, "no such kind")
		s.want("GET v1/entity?kind=carts", "", 400, "required")
	})
}
