package raftnet

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A commit notice waits for the next entries only while those have been following closely, and for no longer than a heartbeat does.
func TestConn_CommitNotices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, a, b := pair(t)
		c := a.connect(nodeB)
		for i, x := range []struct {
			what   string
			notice bool
			pause  time.Duration // after it
			want   []uint64      // the steps whose messages have arrived by then
		}{
			{"entries", false, 0, []uint64{0}},
			{"the first notice", true, pulseDelay / 4, []uint64{1}},
			{"entries soon after", false, 0, []uint64{2}},
			{"a notice while they follow closely", true, pulseDelay / 4, nil},
			{"entries soon after", false, 2 * pulseDelay, []uint64{3, 4}},
			{"a notice that nothing follows", true, pulseDelay, []uint64{5}},
			{"entries later", false, 0, []uint64{6}},
			{"a notice while they are rare", true, 0, []uint64{7}},
		} {
			batch := batchOf(nodeA, 1)
			m := &batch.Requests[0]
			if m.LogIndex = uint64(i); x.notice {
				m.Entries = nil
			}
			if err := c.SendMessageBatch(batch); err != nil {
				t.Fatal(err)
			}
			time.Sleep(x.pause)
			if got := b.arrived(); !slices.Equal(got, x.want) {
				t.Errorf("step %d, %s: got the messages of %v, want %v", i, x.what, got, x.want)
			}
		}
	})
}
