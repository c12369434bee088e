package shard

import (
	"testing"

	"github.com/oarlock/oarlock/node/internal/shard/owner"
)

// A roll from index 10 is replaced by every read that includes a later change, and by no other read.
func TestBusyRoll_Update(t *testing.T) {
	rollAt := func(index uint64) *roll { return &roll{at: owner.Position{Committed: index}} }
	for name, tt := range map[string]struct{ readAt, changed, lastChange, want uint64 }{
		"NoChange":          {readAt: 50, changed: 5, lastChange: 5, want: 10},
		"PendingChange":     {readAt: 50, changed: 5, lastChange: 60, want: 10},
		"OvertakenRead":     {readAt: 4, changed: 3, lastChange: 5, want: 10},
		"Change":            {readAt: 50, changed: 40, lastChange: 40, want: 50},
		"RejectedChange":    {readAt: 50, changed: 5, lastChange: 40, want: 50},
		"NextChangePending": {readAt: 50, changed: 40, lastChange: 60, want: 50},
	} {
		var b busyRoll
		b.update(rollAt(10), 5, 5)
		b.update(rollAt(tt.readAt), tt.changed, tt.lastChange)
		if got := b.roll.Load().at.Committed; got != tt.want {
			t.Errorf("%s: got the roll from index %d, want %d", name, got, tt.want)
		}
	}
}
