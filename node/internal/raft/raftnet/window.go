package raftnet

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"
)

const (
	// windowBytes is how much of its logs a node sends to lagging replicas before it waits for
	// acknowledgements. The receiver needs several times as much memory to save it.
	windowBytes = 4 << 20
	// trickleBytes is what a shard with nothing in flight may send although the window is full.
	trickleBytes = 64 << 10
	// After these times, entries that were not written, or not acknowledged, count as lost.
	unsentFor  = 3 * time.Second
	unackedFor = 10 * time.Second
	// repeatAfter is how long entries still count although dragonboat wants to send them again. While it
	// probes a replica, it wants that at every heartbeat response, even if the replica is only slow.
	repeatAfter = 500 * time.Millisecond
)

// A Window is the flow control for replicas that catch up from a leader's log.
//
// Dragonboat has none: it reads and sends the next part of the log at every heartbeat, whether or
// not the last part has arrived. On a slow link or disk the parts pile up in memory until they are
// dropped, and are then read again. The zero value is ready, and safe for concurrent use.
type Window struct {
	busy atomic.Bool // there are flights

	mu      sync.Mutex // guards flights
	flights []flight
}

// A flight is a range of entries that was read from the log to be sent.
type flight struct {
	shard, first, last, bytes uint64
	to                        uint64    // the receiving replica; 0 until the message is written
	since                     time.Time // when the entries were read, and then when they were written
}

func (f flight) expired() bool {
	if f.to == 0 {
		return time.Since(f.since) > unsentFor
	}
	return time.Since(f.since) > unackedFor
}

// replacedBy reports whether dragonboat has gone back to entries of the flight to make the message m.
// That message is empty if the flight has left no room. The replica would accept it, so no rejection
// would ever reveal that the flight was lost.
func (f flight) replacedBy(m *pb.Message) bool {
	sameReplica := f.shard == m.ShardID && f.to == m.To
	return sameReplica && m.LogIndex < f.last && time.Since(f.since) >= repeatAfter
}

// Room returns how many bytes of the shard's log may be read for sending. Unless that is zero, one
// entry may be read whatever its size.
func (w *Window) Room(shard uint64) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.endLocked(flight.expired)
	used, least := uint64(0), uint64(trickleBytes)
	for _, f := range w.flights {
		used += f.bytes
		if f.shard == shard {
			least = 0
		}
	}
	return max(windowBytes-min(used, windowBytes), least)
}

// Take records that the entries were read to be sent in one message.
func (w *Window) Take(shard uint64, entries []pb.Entry) {
	if len(entries) == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.flights = append(w.flights, flight{
		shard: shard, first: entries[0].Index, last: entries[len(entries)-1].Index,
		bytes: pb.GetEntrySliceSize(entries), since: time.Now(),
	})
	w.busy.Store(true)
}

// sending learns the receivers of flights from messages that are about to be written, and ends the
// flights that those messages replace. It reports the receivers of large flights to bulk.
func (w *Window) sending(messages []pb.Message, bulk func(shard, replica uint64)) {
	w.each(messages, func(m *pb.Message) {
		if m.Type != pb.Replicate {
			return
		}
		w.endLocked(func(f flight) bool { return f.replacedBy(m) })
		if len(m.Entries) == 0 {
			return
		}
		if i := slices.IndexFunc(w.flights, func(f flight) bool { return f.shard == m.ShardID && f.to == 0 && f.first == m.LogIndex+1 }); i >= 0 {
			w.flights[i].to, w.flights[i].since = m.To, time.Now()
			if w.flights[i].bytes >= largeFrameBytes {
				bulk(m.ShardID, m.To)
			}
		}
	})
}

// dropped ends the flights to the receivers of messages that could not be written.
func (w *Window) dropped(messages []pb.Message) {
	w.each(messages, func(m *pb.Message) {
		w.endLocked(func(f flight) bool { return f.shard == m.ShardID && f.to == m.To })
	})
}

// received ends the flights that a replica has acknowledged. A rejection ends the flights up to the
// rejected message, which have been lost or rejected too.
//
// Dragonboat would send the next part only after the next heartbeat. For each acknowledgement that
// makes room, received therefore returns a heartbeat response to be delivered after the messages. That
// response confirms no read, and says no more about its replica than the acknowledgement does.
func (w *Window) received(messages []pb.Message) (prompts []pb.Message) {
	w.each(messages, func(m *pb.Message) {
		if m.Type != pb.ReplicateResp {
			return
		}
		before := len(w.flights)
		w.endLocked(func(f flight) bool {
			return f.shard == m.ShardID && f.to == m.From && (m.LogIndex >= f.last || m.Reject && m.LogIndex+1 >= f.first)
		})
		if len(w.flights) < before && !m.Reject {
			prompts = append(prompts, pb.Message{Type: pb.HeartbeatResp, ShardID: m.ShardID, From: m.From, To: m.To, Term: m.Term})
		}
	})
	return prompts
}

// each calls f for each message with the mutex held, unless nothing is in flight.
func (w *Window) each(messages []pb.Message, f func(*pb.Message)) {
	if !w.busy.Load() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range messages {
		f(&messages[i])
	}
}

func (w *Window) endLocked(ended func(flight) bool) {
	w.flights = slices.DeleteFunc(w.flights, ended)
	w.busy.Store(len(w.flights) > 0)
}
