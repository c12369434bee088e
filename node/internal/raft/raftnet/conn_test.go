package raftnet

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	pb "github.com/lni/dragonboat/v4/raftpb"

	"github.com/oarlock/oarlock/transport/memnet"
)

// Batches, including large ones, arrive complete, unchanged and in order.
func TestConn_Delivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, a, b := pair(t)
		c := a.connect(nodeB)
		large := batchOf(nodeA, 2)
		large.Requests[0].Entries[0].Cmd = bytes.Repeat([]byte("x"), 5<<20)
		for _, sent := range []pb.MessageBatch{batchOf(nodeA, 1), large, batchOf(nodeA, 3)} {
			if err := c.SendMessageBatch(sent); err != nil {
				t.Fatal(err)
			}
			got := <-b.batches
			if want := sent.Requests[0].Entries[0].Cmd; !bytes.Equal(got.Requests[0].Entries[0].Cmd, want) {
				t.Fatalf("got %d bytes, want the %d that were sent", len(got.Requests[0].Entries[0].Cmd), len(want))
			}
			got.Requests[0].Entries[0].Cmd, sent.Requests[0].Entries[0].Cmd = nil, nil
			if diff := cmp.Diff(sent, got, cmpopts.EquateEmpty(), cmpopts.IgnoreUnexported(pb.Snapshot{})); diff != "" {
				t.Fatal(diff)
			}
		}
		if s := a.f.Stats(); s.Sent != 3 || s.Dropped != 0 {
			t.Errorf("got %+v, want 3 sent, none dropped", s)
		}
	})
}

// The first message after GetConnection arrives, so an election's votes are not lost while the dial
// is in progress.
func TestConn_FirstMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, a, b := pair(t)
		n.Delay("a:1", "b:1", 20*time.Millisecond, 0)
		c := a.connect(nodeB)
		a.send(c, nodeA, 1)
		b.expect(1, time.Second)
	})
}

// Heartbeats and their responses are delayed briefly so that they can be batched, except just after
// other messages. Those are not delayed, and pending heartbeats are sent before them.
func TestConn_Heartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, a, b := pair(t)
		c := a.connect(nodeB)
		begun := time.Now()
		send := func(of pb.MessageType, shard uint64) {
			m := batchOf(nodeA, 1)
			m.Requests[0].Type, m.Requests[0].ShardID, m.Requests[0].Entries = of, shard, nil
			if err := c.SendMessageBatch(m); err != nil {
				t.Fatal(err)
			}
		}
		arrive := func(after time.Duration, shards ...uint64) {
			t.Helper()
			var got []uint64
			for _, m := range (<-b.batches).Requests {
				got = append(got, m.ShardID)
			}
			if took := time.Since(begun); !slices.Equal(got, shards) || took != after {
				t.Errorf("got messages of shards %v after %v, want %v after %v", got, took, shards, after)
			}
		}
		send(pb.Heartbeat, 1)
		send(pb.HeartbeatResp, 2)
		send(pb.Heartbeat, 3)
		arrive(heartbeatDelay, 1, 2, 3)
		send(pb.Heartbeat, 4)
		send(pb.ReplicateResp, 5)
		arrive(heartbeatDelay, 4, 5)
		send(pb.ReplicateResp, 6)
		arrive(heartbeatDelay, 6)
		send(pb.Heartbeat, 7)
		arrive(heartbeatDelay, 7)
		time.Sleep(busyPeriod)
		send(pb.Heartbeat, 8)
		arrive(2*heartbeatDelay+busyPeriod, 8)
	})
}

// An answer in a learner's name confirms the last read only for a leader that has no other voter.
func TestFactory_AnswerFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, a, _ := pair(t)
		c := a.connect(nodeB)
		for hint := range uint64(3) {
			m := batchOf(nodeA, 1)
			m.Requests[0].Type, m.Requests[0].Entries, m.Requests[0].Hint, m.Requests[0].HintHigh = pb.Heartbeat, nil, 2-hint, 7
			if err := c.SendMessageBatch(m); err != nil { // the last message carries no read
				t.Fatal(err)
			}
		}
		for soleVoter, want := range map[bool]pb.Message{
			true:  {Type: pb.HeartbeatResp, ShardID: 3, To: 1, From: 5, Term: 4, Hint: 1, HintHigh: 7},
			false: {Type: pb.HeartbeatResp, ShardID: 3, To: 1, From: 5, Term: 4},
		} {
			a.f.AnswerFor(3, 1, 4, 5, soleVoter)
			synctest.Wait()
			if len(a.batches) != 1 {
				t.Fatalf("sole voter %t: got %d answers, want one", soleVoter, len(a.batches))
			}
			if got := (<-a.batches).Requests[0]; !reflect.DeepEqual(got, want) {
				t.Errorf("sole voter %t: got %+v, want %+v", soleVoter, got, want)
			}
		}
	})
}

// Sending to an unreachable peer neither fails nor blocks. When the peer returns, messages flow
// within one redial.
func TestConn_RedialAfterReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, a, b := pair(t)
		c := a.connect(nodeB)
		a.send(c, nodeA, 1)
		b.expect(1, time.Second)

		n.Partition("a:1", "b:1")
		begun := time.Now()
		for i := range uint64(1000) {
			a.send(c, nodeA, 100+i)
		}
		if took := time.Since(begun); took > 2*stallLimit {
			t.Errorf("1000 sends to nobody took %v", took)
		}
		time.Sleep(time.Minute)
		n.Heal("a:1", "b:1")
		if took := a.flows(c, nodeA, b, 5*time.Second); took > redialMax+50*time.Millisecond {
			t.Errorf("messages flowed %v after the heal, want at most %v", took, redialMax)
		}
		if s := a.f.Stats(); s.Broken == 0 || s.Dropped == 0 {
			t.Errorf("got %+v, want broken and dropped counted", s)
		}
	})
}

// A node that restarts at a new address gets its messages there, whether the old address refuses
// connections or drops traffic.
//
// See https://github.com/lni/dragonboat/issues/256.
func TestConn_AddressChange(t *testing.T) {
	for _, silent := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n, addrs, a, b := pair(t)
			c := a.connect(nodeB)
			a.send(c, nodeA, 1)
			b.expect(1, time.Second)

			if silent {
				n.Drop("a:1", "b:1")
			}
			b.close()
			moved := newHost(t, listen(t, n, "b:2"), addrs, nodeB, clusterX)
			if took := a.flows(c, nodeA, moved, 10*time.Second); took > time.Second {
				t.Errorf("silent %v: messages flowed after %v, want at most 1s", silent, took)
			}
		})
	}
}

// The address of a node may be unknown at first.
func TestConn_UnknownAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, addrs := memnet.New(memnet.Options{}), new(book)
		a := newHost(t, listen(t, n, "a:1"), addrs, nodeA, clusterX)
		c := a.connect(nodeB)
		a.send(c, nodeA, 1)
		b := newHost(t, listen(t, n, "b:1"), addrs, nodeB, clusterX)
		a.flows(c, nodeA, b, time.Second)
	})
}

// A silent partition blocks no send for long. It is detected without any TCP error, even on an idle
// connection, and the connection recovers by itself.
func TestConn_SilentCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, a, b := pair(t)
		c := a.connect(nodeB)
		a.send(c, nodeA, 1)
		b.expect(1, time.Second)

		n.Drop("a:1", "b:1")
		big := batchOf(nodeA, 2)
		big.Requests[0].Entries[0].Cmd = make([]byte, 1<<20)
		for range 20 {
			begun := time.Now()
			if err := c.SendMessageBatch(big); err != nil {
				t.Error(err)
			}
			if took := time.Since(begun); took > 2*stallLimit {
				t.Errorf("a send into a cut took %v", took)
			}
		}
		n.Heal("a:1", "b:1")
		a.flows(c, nodeA, b, 5*time.Second)

		broken := a.f.Stats().Broken
		n.Drop("a:1", "b:1")
		time.Sleep(silenceLimit + 2*time.Second)
		if got := a.f.Stats().Broken; got != broken+1 {
			t.Errorf("got %d broken connections after idle silence, want %d", got, broken+1)
		}
		n.Heal("a:1", "b:1")
		if took := a.flows(c, nodeA, b, 5*time.Second); took > dialTimeout+redialMax {
			t.Errorf("messages flowed %v after the heal", took)
		}
	})
}

// An idle connection stays up, because pings are answered.
func TestConn_Idle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, a, b := pair(t)
		c := a.connect(nodeB)
		time.Sleep(10 * time.Minute)
		a.send(c, nodeA, 1)
		b.expect(1, time.Second)
		if s := a.f.Stats(); s.Dials != 1 || s.Broken != 0 {
			t.Errorf("got %+v, want one dial and nothing broken", s)
		}
	})
}

// Sends on a partitioned connection finish within two stall limits in total, even with heartbeats
// pending. Messages flow again once the partition heals.
func TestConn_HeartbeatsIntoACut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, a, b := pair(t)
		c := a.connect(nodeB)
		a.send(c, nodeA, 1)
		b.expect(1, time.Second)
		n.Drop("a:1", "b:1")
		beat, big := batchOf(nodeA, 2), batchOf(nodeA, 3)
		beat.Requests[0].Type, beat.Requests[0].Entries = pb.Heartbeat, nil
		big.Requests[0].Entries[0].Cmd = make([]byte, 8<<20)
		_ = c.SendMessageBatch(beat)
		begun := time.Now()
		_ = c.SendMessageBatch(big)
		_ = c.SendMessageBatch(beat)
		if took := time.Since(begun); took > 2*stallLimit {
			t.Errorf("it took %v to write into a cut", took)
		}
		n.Heal("a:1", "b:1")
		a.flows(c, nodeA, b, 5*time.Second)
	})
}
