package raftnet

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"

	"github.com/oarlock/oarlock/transport/memnet"
)

// A commit notice waits only while its shard's entries have been following closely, for a bounded time, and is left out if they come.
func TestConn_CommitNotices(t *testing.T) {
	const ms = time.Millisecond
	entries := func(*pb.Message) {}
	notice := func(m *pb.Message) { m.Entries = nil }
	of := func(t pb.MessageType) func(*pb.Message) { return func(m *pb.Message) { m.Type, m.Entries = t, nil } }
	elsewhere := func(f func(*pb.Message)) func(*pb.Message) { return func(m *pb.Message) { m.ShardID++; f(m) } }
	var left atomic.Bool
	type step struct {
		send  func(*pb.Message) // nil: nothing
		pause time.Duration     // after it
		want  []uint64          // the steps whose messages have arrived meanwhile
	}
	busy := []step{{entries, 0, []uint64{0}}, {notice, ms / 2, []uint64{1}}, {entries, 2 * ms, []uint64{2}}}
	for name, steps := range map[string][]step{ // after those, from number 3 on
		"LeftOut":      {{notice, 7 * ms, nil}, {entries, 2 * ms, []uint64{4}}, {notice, 7 * ms, nil}, {entries, time.Second, []uint64{6}}},
		"InVain":       {{notice, 7 * ms, nil}, {nil, ms, []uint64{3}}, {entries, 0, []uint64{5}}, {notice, 0, []uint64{6}}},
		"QuickEntry":   {{entries, 0, []uint64{3}}, {notice, pulseDelay - 1, nil}, {nil, 1, []uint64{4}}},
		"SlowEntry":    {{nil, time.Second, nil}, {notice, longestHold - 1, nil}, {nil, 1, []uint64{4}}},
		"LaterNotice":  {{notice, 7 * ms, nil}, {notice, ms, []uint64{4}}, {notice, 0, []uint64{5}}},
		"Heartbeat":    {{notice, 0, nil}, {of(pb.Heartbeat), 7 * ms, []uint64{4}}, {nil, ms, []uint64{3}}},
		"NotOvertaken": {{notice, 0, nil}, {of(pb.ReadIndexResp), time.Second, []uint64{3, 4}}},
		"NoOwner":      {{func(m *pb.Message) { left.Store(true); notice(m) }, 0, []uint64{3}}},
		"TwoShards": {
			{notice, 0, nil}, {elsewhere(entries), 0, []uint64{4}}, {elsewhere(notice), 0, []uint64{5}}, {elsewhere(entries), ms, []uint64{6}},
			{elsewhere(notice), 3 * ms, nil}, {nil, ms, []uint64{7}}, {nil, 2 * ms, nil}, {nil, ms, []uint64{3}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				left.Store(false)
				n, addrs := memnet.New(memnet.Options{}), new(book)
				a := newHost(t, listen(t, n, "a:1"), addrs, nodeA, clusterX, func(c *Config) { c.Serves = func(uint64) bool { return !left.Load() } })
				b := newHost(t, listen(t, n, "b:1"), addrs, nodeB, clusterX)
				c := a.connect(nodeB)
				for i, x := range slices.Concat(busy, steps) {
					if batch := batchOf(nodeA, uint64(i)); x.send != nil {
						x.send(&batch.Requests[0])
						if err := c.SendMessageBatch(batch); err != nil {
							t.Fatal(err)
						}
					}
					time.Sleep(x.pause)
					if got := b.arrived(); !slices.Equal(got, x.want) {
						t.Errorf("step %d: got the messages of %v, want %v", i, got, x.want)
					}
				}
			})
		})
	}
}
