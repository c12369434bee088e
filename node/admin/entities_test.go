package admin_test

import (
	"context"
	"errors"
	"fmt"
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
		s.want("GET ui/entities", "", 200, "entity-keys?kind=carts")
		s.want("GET ui/entity-keys?kind=carts", "", 200, "entity?key=a%FF&amp;kind=carts")
		s.want("GET ui/entity-keys?kind=carts&prefix=z", "", 200, "no such entity")
		s.want("GET ui/entity-keys?kind=other", "", 404, "there is no kind")
		s.want("GET ui/locate?key=a%FF", "", 200, "entity?key=a%FF&amp;kind=carts")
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

// Many older messages hide no failing pair, and an operator can discard those of one pair together.
func TestEntities_LongBacklog(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		n, ctx := c.Node(0), t.Context()
		s, carts := serve(t, n, tokens()), must(entity.Open[int](ctx, n, "carts", nil))
		go carts.Serve(ctx) // stops with the test
		unserved := entity.Define[int, int, int](must(entity.Open[int](ctx, n, "mail", nil)), "write", nil)
		undefined := entity.Define[int, int, int](carts, "bill", nil)
		send := entity.Define(carts, "send", func(ctx context.Context, _ *entity.Entity[int], i int) (int, error) {
			if i == 120 {
				return 0, undefined.Send(ctx, "failing", 0)
			}
			return 0, unserved.Send(ctx, fmt.Sprint(i%12), 0)
		})
		for i := range 121 {
			must(send.Call(ctx, "a", i))
		}
		time.Sleep(12 * time.Second)

		if got := must(s.EntityBacklog(ctx, "carts", "a")); got.Omitted != 21 || got.Messages[99].ToKey != "failing" {
			t.Errorf("got %+v, want the failing message, and 21 omitted", got)
		}
		if got := must(s.EntityKinds(ctx))[0]; got.Messages[9].ToKey != "failing" {
			t.Errorf("got %+v, want the failing message", got)
		}
		s.want("GET ui/entities", "", 200, "10 of 121 overdue messages")
		s.want("GET ui/entity?kind=carts&key=a", "", 200, "21 more messages not shown")
		s.want("GET ui/discard-messages?kind=carts&key=a&to_kind=mail&to_key=3", "", 200, "Discard all messages?")
		if got := must(s.DiscardMessages(ctx, "carts", "a", "mail", "3")); got != 10 {
			t.Errorf("discarded %d messages, want 10", got)
		}
		s.want("GET ui/entities", "", 200, "111 overdue messages")
		s.want("POST v1/discard-messages?kind=carts&key=a&to_kind=mail", "", 400, "required")
	})
}
