package entity

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/oarlock/oarlock/node"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
)

// storedFormat is the first byte of every stored message. A node leaves records of any other format
// alone, so a later format may be written only once node.Node.ClusterFormat has been raised for it.
const storedFormat = 1

type message interface {
	SizeVT() int
	MarshalToSizedBufferVT([]byte) (int, error)
	UnmarshalVT([]byte) error
}

func marshalStored(m message) []byte {
	value := make([]byte, 1+m.SizeVT())
	value[0] = storedFormat
	_, _ = m.MarshalToSizedBufferVT(value[1:]) // These messages always encode.
	return value
}

func unmarshalStored(r node.Record, m message) error {
	if len(r.Value) == 0 || r.Value[0] != storedFormat || m.UnmarshalVT(r.Value[1:]) != nil {
		return fmt.Errorf("%w: the record %q is damaged or from a newer release", node.ErrBadValue, r.Key)
	}
	return nil
}

// readStored reads a record into m, and returns its revision, which is 0 if there is no record.
func readStored(ctx context.Context, shard *node.Shard, name string, m message) (node.Revision, error) {
	r, err := shard.Get(ctx, name)
	if isAbsent(err) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	return r.Mod, unmarshalStored(r, m)
}

// callID returns an ID that all attempts of a call share. It is part of stored keys.
func callID(kind, key string, q *pb.Request) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%x/%x/%x/%x/%x/%d", kind, key, q.Operation, q.IdempotencyKey, q.Caller, q.Seq))
	return hex.EncodeToString(sum[:16])
}

func callerIn(r *pb.Record, id []byte) *pb.Caller {
	for _, c := range r.Callers {
		if bytes.Equal(c.Id, id) {
			return c
		}
	}
	return nil
}

// findResult returns the lane with the result of q, if there is one. If the caller has stopped
// waiting for q, its result may have been dropped, and q must not run.
func findResult(r *pb.Record, q *pb.Request) (found *pb.Lane, abandoned bool) {
	c := callerIn(r, q.Caller)
	for _, l := range c.GetLanes() {
		if l.Seq == q.Seq {
			return l, false
		} else if l.Lane == q.Lane && l.Seq > q.Seq {
			return nil, true
		}
	}
	return nil, q.Seq < c.GetFloor()
}

func raiseFloor(c *pb.Caller, floor uint64) {
	c.Floor = max(c.Floor, floor)
	c.Lanes = slices.DeleteFunc(c.Lanes, func(l *pb.Lane) bool { return l.Seq < c.Floor })
}

// addResult records the result of q in place of the previous result of its lane.
func addResult(r *pb.Record, q *pb.Request, reply *pb.Reply, now int64) {
	c := callerIn(r, q.Caller)
	if c == nil {
		c = &pb.Caller{Id: q.Caller, Floor: q.Floor}
		r.Callers = append(r.Callers, c)
	}
	c.Expires = now + resultLifetime.Milliseconds()
	c.Lanes = slices.DeleteFunc(c.Lanes, func(l *pb.Lane) bool { return l.Lane == q.Lane })
	c.Lanes = append(c.Lanes, &pb.Lane{Lane: q.Lane, Seq: q.Seq, Reply: reply})
}

// expireResults drops the results that have outlived resultLifetime. It compares no clocks of
// different nodes: the time that a result had left when an earlier ownership last wrote the record
// counts from the start of this ownership.
func expireResults(r *pb.Record, ownership uint64, now int64) {
	if r.Tenure != ownership {
		for _, c := range r.Callers {
			c.Expires -= r.Written
		}
	}
	r.Tenure, r.Written = ownership, now
	r.Callers = slices.DeleteFunc(r.Callers, func(c *pb.Caller) bool { return c.Expires < now })
}
