//go:build integration

package entity

import (
	"fmt"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/internal/base/keyspace"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// Overdue needs no round trip for each partition that has only a few alarms.
func TestOverdue_RoundTrips(t *testing.T) {
	t.Parallel()
	harness.WantGrowth(t, "round trips", 2, 20, 2, func(t *testing.T, buckets int) float64 {
		c := nodetest.New(t, 1, nil)
		client := harness.AddClient(c)
		for bucket := range buckets {
			for _, due := range []time.Duration{-time.Hour, time.Hour} {
				wake := keyspace.Wake{Bucket: bucket, At: time.Now().Add(due).UnixNano(), Key: fmt.Sprint(bucket, due)}
				harness.MustPut(t, c.Node(0).ShardAt(1), keyspace.SpaceOf("accounts").Wake(wake), "")
			}
		}
		return harness.RoundTrips(c, client, func() {
			if got, err := Overdue(t.Context(), c.Node(client), "accounts", 1); err != nil || len(got) != buckets {
				t.Errorf("got %d overdue alarms and %v, want %d", len(got), err, buckets)
			}
		})
	})
}
