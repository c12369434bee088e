package metrics

import (
	"context"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/entity"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// A failing alarm or message counts as overdue, also once no node serves its kind.
func TestCollector_Entities(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		scrape := collect(t, c.Node(0))
		timers, err := entity.Open[int](t.Context(), c.Node(0), "timers", nil)
		if err != nil {
			t.Fatal(err)
		}
		go timers.Serve(harness.Within(t, 21*time.Second)) // stops with its context
		set := entity.Define(timers, "set", func(ctx context.Context, e *entity.Entity[int], _ int) (int, error) {
			e.SetAlarm(time.Now()) // It fails, because there is no handler.
			return 0, entity.Define[int, int, int](timers, "undefined", nil).Send(ctx, "a", 0)
		})
		if _, err := set.Call(t.Context(), "a", 0); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		scrape().want(t, series{
			"entities_active{timers}": 1, "entity_calls_total{timers,set,ok}": 1, "entity_alarms_total{timers,failed}": 5,
			"entity_overdue_alarms{timers}": 1, "source_up{entities}": 1,
			"entity_overdue_messages{timers}": 1, "entity_message_backlog{timers}": 1, "entity_messages_total{timers,failed}": 7,
		})
		time.Sleep(5 * time.Second)
		scrape().between(t, "entity_overdue_seconds{timers}", 25, 26)
		scrape().between(t, "entity_overdue_message_seconds{timers}", 25, 26)
	})
}
