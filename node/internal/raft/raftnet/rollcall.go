package raftnet

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	pb "github.com/lni/dragonboat/v4/raftpb"

	"github.com/oarlock/oarlock/node/internal/shard/owner"
	"github.com/oarlock/oarlock/transport"
)

// A RollCall asks a node to confirm the sender's leadership of many groups at once. The answer
// repeats the RollCall with the calls for which the node's replica is present.
type RollCall struct {
	Began    time.Duration // on the caller's lease clock
	Interval time.Duration // until the next roll call
	Calls    []Call
}

// A Call is the part of a roll call for one group.
type Call struct {
	Shard, To uint64         // To is the replica that is called
	At        owner.Position // of the leader
	Asleep    bool           // the leader sleeps, because every voter has answered the previous call
}

// Attendance handles roll calls. Its methods must not block.
type Attendance interface {
	// Present reports whether a local replica confirms a call. The call has already been recorded as
	// a contact with a leader.
	Present(c Call, interval time.Duration) bool
	// Answered receives a node's answer to a roll call. It must not keep r.
	Answered(node string, r RollCall)
}

// CallRoll sends a roll call over the connection that carries the Raft messages to the node. The call
// is dropped if there is no such connection, or if it is congested.
func (f *Factory) CallRoll(node string, r RollCall) {
	if n := f.net.Load(); n != nil {
		n.sendRollCall(node, frameRollCall, r)
	}
}

// Heartbeat gives the called replica the heartbeat that the call stands for. The replica's response
// confirms no read and no entry.
func (f *Factory) Heartbeat(c Call) {
	f.deliverLocal(pb.Message{Type: pb.Heartbeat, ShardID: c.Shard, To: c.To, From: c.At.Leader, Term: c.At.Term})
}

func (n *Net) sendRollCall(node string, kind byte, r RollCall) {
	c := n.connTo(node)
	if c == nil {
		return
	}
	frame := make([]byte, 0, 64+16*len(r.Calls))
	frame = r.appendTo(append(transport.BeginFrame(frame), kind))
	if transport.EndFrame(frame, 0, batchLimit) != nil {
		return
	}
	select {
	case c.rollCalls <- frame:
	default:
	}
}

// takeRollCall handles a frame with a roll call or its answer. It decodes the frame into r.
func (n *Net) takeRollCall(frame []byte, h hello, r *RollCall) error {
	attendance := n.f.c.Attendance
	if attendance == nil || n.f.c.Now == nil {
		return fmt.Errorf("%w: unexpected roll call", errMalformed)
	}
	if err := r.decode(frame[1:]); err != nil {
		return err
	}
	if !n.f.c.Admit(h.node, h.boot) {
		return errDuplicatePeer
	}
	n.f.ports.heard(h.node, h.boot)
	if frame[0] == frameRollCallAnswer {
		n.f.followers.answered(r.Calls)
		attendance.Answered(h.node, *r)
		if c := n.connTo(h.node); c != nil {
			c.postponePing()
		}
		return nil
	}
	// The contact comes first. A vote then either reports it, or has already changed the position.
	n.f.contacts.called(h.node, r.Calls)
	r.Calls = slices.DeleteFunc(r.Calls, func(c Call) bool { return !attendance.Present(c, r.Interval) })
	n.sendRollCall(h.node, frameRollCallAnswer, *r)
	return nil
}

// maxCalls is dragonboat's limit on the number of shards.
const maxCalls = 1 << 16

// appendTo encodes r as a sequence of varints: two for the times, and seven for each call.
func (r *RollCall) appendTo(b []byte) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(r.Began)), uint64(r.Interval))
	for _, c := range r.Calls {
		asleep := uint64(0)
		if c.Asleep {
			asleep = 1
		}
		for _, v := range [...]uint64{c.Shard, c.To, c.At.Leader, c.At.Term, c.At.Last, c.At.Committed, asleep} {
			b = binary.AppendUvarint(b, v)
		}
	}
	return b
}

// decode replaces r with the content of b, and reuses the memory of r.Calls.
func (r *RollCall) decode(b []byte) error {
	valid := true
	next := func() uint64 {
		v, size := binary.Uvarint(b)
		valid, b = valid && size > 0, b[max(size, 0):]
		return v
	}
	*r = RollCall{Began: time.Duration(next()), Interval: time.Duration(next()), Calls: r.Calls[:0]}
	for valid && len(b) > 0 {
		c := Call{Shard: next(), To: next(), At: owner.Position{Leader: next(), Term: next(), Last: next(), Committed: next()}, Asleep: next() != 0}
		r.Calls = append(r.Calls, c)
		valid = valid && c.To != 0 && c.At.Leader != 0 && len(r.Calls) <= maxCalls
	}
	if !valid || r.Began < 0 || r.Interval <= 0 {
		return fmt.Errorf("%w: roll call", errMalformed)
	}
	return nil
}
