package raftnet

import (
	"slices"
	"testing"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

// Held acknowledgements pass as far as the log is durable, merged into one, and only in their term.
func TestHeldAcks(t *testing.T) {
	term, durable := uint64(1), uint64(3)
	h := heldAcks{durable: func(uint64, uint64) (uint64, uint64) { return term, durable }}
	for _, x := range []struct {
		m    pb.Message
		held bool
	}{
		{pb.Message{Type: pb.ReplicateResp, Term: 1, LogIndex: 3}, false},
		{pb.Message{Type: pb.ReplicateResp, Term: 1, LogIndex: 9, Reject: true}, false},
		{pb.Message{Type: pb.HeartbeatResp, Term: 1}, false},
		{pb.Message{Type: pb.ReplicateResp, Term: 1, LogIndex: 5}, true},
		{pb.Message{Type: pb.ReplicateResp, Term: 1, LogIndex: 9}, true},
		{pb.Message{Type: pb.ReplicateResp, Term: 1, LogIndex: 6}, true},
	} {
		if got := h.hold(&x.m); got != x.held {
			t.Errorf("%v of index %d: got held = %v, want %v", x.m.Type, x.m.LogIndex, got, x.held)
		}
	}
	for _, x := range []struct {
		term, durable uint64
		want          []uint64
	}{{1, 4, nil}, {1, 7, []uint64{7}}, {1, 7, nil}, {2, 9, nil}} {
		term, durable = x.term, x.durable
		var got []uint64
		for _, m := range h.release(nil) {
			got = append(got, m.LogIndex)
		}
		if !slices.Equal(got, x.want) {
			t.Errorf("durable up to %d in term %d: got the acknowledgements %v, want %v", durable, term, got, x.want)
		}
	}
	if !h.empty() {
		t.Error("an acknowledgement of an older term is still held")
	}
}
