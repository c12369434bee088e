package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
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

// keepSending serves a kind in which the alarm of a key sends messages without a pause.
func keepSending(ctx context.Context, n *node.Node, kind, key string) {
	counters, err := entity.Open[int](ctx, n, kind, nil)
	if err != nil {
		return // The script waits in vain.
	}
	wake := entity.Define(counters, "wake", func(_ context.Context, e *entity.Entity[int], _ int) (int, error) {
		e.SetAlarm(time.Now())
		return 0, nil
	})
	counters.OnAlarm(func(ctx context.Context, _ *entity.Entity[int]) error { return wake.Send(ctx, key, 0) })
	go counters.Serve(ctx) // stops with the script
	wake.Call(ctx, key, 0)
}

// The commands say how many messages they have left out or discarded.
func TestMessages_Counts(t *testing.T) {
	one := []admin.EntityMessage{{ID: "1"}}
	s := answering(t, map[string]any{
		"entity-kinds":     admin.Page[admin.EntityKind]{Items: []admin.EntityKind{{Name: "carts", OverdueMessages: 6, Messages: one}}},
		"entity-messages":  admin.EntityBacklog{Messages: one, Omitted: 3},
		"discard-messages": map[string]int{"discarded": 4},
	})
	s.Start()
	for command, want := range map[string]string{
		"entities messages":                          "omits at least 5 overdue messages",
		"entities messages carts a --json":           "omits at least 3 overdue messages",
		"entities discard-all carts a carts b --yes": "Discarded 4 messages",
	} {
		if out, code := execute(t, s.URL, strings.Fields(command)...); code != ExitOK || !strings.Contains(out, want) {
			t.Errorf("%s: got exit code %d and %s, want %q", command, code, out, want)
		}
	}
}
