package entity

import (
	"context"
	"sync/atomic"
	"testing"
	"time"
)

// An alarm whose handler returns nil because a handover has canceled it runs again on the next holder.
func TestAlarm_NilAfterAHandover(t *testing.T) {
	setup{replicas: 3, clients: 1}.run(t, func(t *testing.T, r *rig) {
		var runs atomic.Int32
		r.onAlarm(func(ctx context.Context, _ *Entity[account]) error {
			if runs.Add(1) == 1 {
				<-ctx.Done()
			}
			return nil
		})
		r.do("a", wakeIn(time.Second))
		time.Sleep(2 * time.Second)
		r.Shutdown(r.holder("a"))
		time.Sleep(10 * time.Second)
		if got := runs.Load(); got != 2 {
			t.Errorf("the alarm has run %d times, want 2", got)
		}
	})
}
