package raftnet

import (
	"testing"
	"time"
)

// A follower is in sync as of the time whose commits it has. Responses alone are not enough.
func TestProgress_Respond(t *testing.T) {
	var p progress
	for i, step := range []struct {
		what                    string
		acknowledged, committed uint64
		wantStep                int64 // at which the follower was last in sync
	}{
		{"has everything", 10, 10, 0},
		{"answers a heartbeat while idle", 0, 10, 1},
		{"falls behind", 15, 20, 1},
		{"trails steady writes", 20, 30, 2},
		{"answers without progress", 0, 40, 2},
		{"progresses too slowly", 25, 50, 2},
		{"catches up", 50, 50, 6},
	} {
		p.respond(step.acknowledged, step.committed, time.Unix(int64(i), 0))
		if got := p.inSyncAt.Unix(); got != step.wantStep {
			t.Errorf("%s: got in sync at step %d, want %d", step.what, got, step.wantStep)
		}
	}
}
