package cli

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/entity"
)

// countOnce serves a kind, and makes two calls to a key. Only the second call counts again if it is
// repeated. The first call sends a message that keeps failing.
func countOnce(ctx context.Context, n *node.Node, kind, key string) {
	counters, err := entity.Open[int](ctx, n, kind, nil)
	if err != nil {
		return // The script waits in vain.
	}
	go counters.Serve(ctx) // stops with the script
	undefined := entity.Define[int, int, int](counters, "undefined", nil)
	add := entity.Define(counters, "add", func(ctx context.Context, e *entity.Entity[int], delta int) (int, error) {
		e.State += delta
		e.SetAlarm(time.Date(2200, 6, 15, 0, 0, 0, 0, time.UTC))
		if !e.Exists() {
			return e.State, undefined.Send(ctx, "peer", 0)
		}
		return e.State, nil
	})
	add.CallWithID(ctx, key, "id", 10)
	add.Call(ctx, key, 1)
}
