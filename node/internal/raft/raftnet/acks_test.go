package raftnet

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// An acknowledgement that only repeats the previous one is held until the next message and is sent
// before it. An acknowledgement that the leader may need is sent immediately.
func TestConn_RepeatedAcknowledgement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, a, b := pair(t)
		c := a.connect(nodeB)
		send := func(what string, m pb.Message, want ...uint64) {
			t.Helper()
			batch := batchOf(nodeA, 0)
			batch.Requests = []pb.Message{m}
			if err := c.SendMessageBatch(batch); err != nil {
				t.Fatal(err)
			}
			if got := b.arrived(); !slices.Equal(got, want) {
				t.Errorf("%s: got messages of indexes %v at once, want %v", what, got, want)
			}
		}
		ack := func(from, term, index uint64) pb.Message {
			return pb.Message{Type: pb.ReplicateResp, To: 2, From: from, ShardID: 3, Term: term, LogIndex: index}
		}
		refusal, answer := ack(1, 4, 12), ack(1, 4, 0)
		refusal.Reject, answer.Type = true, pb.HeartbeatResp

		send("the first one", ack(1, 4, 10), 10)
		send("the same again", ack(1, 4, 10))
		send("a later one", ack(1, 4, 11), 10, 11)
		send("that again", ack(1, 4, 11))
		time.Sleep(busyPeriod)
		send("the answer to a heartbeat", answer)
		time.Sleep(2 * heartbeatDelay)
		if got, want := b.arrived(), []uint64{11, 0}; !slices.Equal(got, want) {
			t.Errorf("with the answer to a heartbeat: got messages of indexes %v, want %v", got, want)
		}
		send("the same after a heartbeat was answered", ack(1, 4, 11), 11)
		send("the same of another replica", ack(5, 4, 11), 11)
		send("the same in another term", ack(5, 6, 11), 11)
		send("a refusal", refusal, 12)
		send("the same after a refusal", ack(5, 6, 11), 11)
		n.Partition("a:1", "b:1")
		n.Heal("a:1", "b:1")
		a.flows(c, nodeA, b, 5*time.Second)
		b.arrived()
		send("the same over another connection", ack(5, 6, 11), 11)
	})
}
