package raftnet

import (
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// Entries that fill the window block their shard, and leave other shards a trickle, until their
// receiver has answered for them or they count as lost.
func TestWindow(t *testing.T) {
	entries := []pb.Entry{{Index: 11}, {Index: 12, Cmd: make([]byte, windowBytes)}}
	answer := func(shard, from, index uint64, reject bool) func(*Window) {
		return func(w *Window) {
			w.received([]pb.Message{{Type: pb.ReplicateResp, ShardID: shard, From: from, LogIndex: index, Reject: reject}})
		}
	}
	send := func(after time.Duration, to, index uint64) func(*Window) {
		return func(w *Window) {
			time.Sleep(after)
			w.sending([]pb.Message{{Type: pb.Replicate, ShardID: 1, To: to, LogIndex: index}}, nil)
		}
	}
	for name, c := range map[string]struct {
		event func(*Window)
		frees bool
	}{
		"Acknowledged":           {answer(1, 2, 12, false), true},
		"AcknowledgedInPart":     {answer(1, 2, 11, false), false},
		"AcknowledgedByAnother":  {answer(1, 3, 12, false), false},
		"AcknowledgedElsewhere":  {answer(2, 2, 12, false), false},
		"Rejected":               {answer(1, 2, 10, true), true},
		"EarlierMessageRejected": {answer(1, 2, 9, true), false},
		"ConnectionLost":         {func(w *Window) { w.dropped([]pb.Message{{Type: pb.Heartbeat, ShardID: 1, To: 2}}) }, true},
		"Repeated":               {send(repeatAfter, 2, 10), true},
		"RepeatedInPart":         {send(repeatAfter, 2, 11), true},
		"RepeatedAtOnce":         {send(repeatAfter-1, 2, 10), false},
		"SentToAnother":          {send(repeatAfter, 3, 10), false},
		"Continued":              {send(repeatAfter, 2, 12), false},
		"Slow":                   {func(*Window) { time.Sleep(unackedFor) }, false},
		"NeverAnswered":          {func(*Window) { time.Sleep(unackedFor + 1) }, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var w Window
			var bulk uint64
			w.Take(1, entries)
			w.sending([]pb.Message{{Type: pb.Replicate, ShardID: 1, To: 2, LogIndex: 10, Entries: entries}}, func(_, replica uint64) { bulk = replica })
			if bulk != 2 {
				t.Errorf("%s: replica 2 was not moved to the bulk connection", name)
			}
			c.event(&w)
			want := [2]uint64{0, trickleBytes}
			if c.frees {
				want = [2]uint64{windowBytes, windowBytes}
			}
			if got := [2]uint64{w.Room(1), w.Room(2)}; got != want {
				t.Errorf("%s: room for shards 1 and 2: got %v, want %v", name, got, want)
			}
		})
	}
}
