package entity

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	pb "github.com/oarlock/oarlock/node/entity/internal/entitypb"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/client/admission"
	delivery "github.com/oarlock/oarlock/node/internal/client/call"
)

// The pauses before a call is sent again to a holder that could not complete it. Package call paces
// the retries while there is no holder.
const (
	minCallPause = 4 * time.Millisecond
	maxCallPause = time.Second
)

// call sends a request until it is answered, and returns the encoded result.
func (k *kind) call(ctx context.Context, key string, q *pb.Request) (result []byte, err error) {
	if err := k.link(ctx, key, q); err != nil {
		return nil, err
	}
	limit := maxCallTime
	deadline, ok := ctx.Deadline()
	if !ok {
		limit = min(limit, k.n.RequestTimeout())
	}
	if !ok || time.Until(deadline) > limit {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	ofKey, ofKind, err := k.awaitAdmission(ctx, delivery.Request{Key: key, Body: q.Body})
	if err != nil {
		return nil, err
	}
	var reply *pb.Reply
	defer func() {
		ofKind.Leave(reply != nil)
		ofKey.Leave(reply != nil)
	}()
	if q.IdempotencyKey == nil {
		k.caller.begin(key, q)
		defer k.caller.end(key, q)
	}
	reply, err = k.retry(ctx, key, q)
	switch {
	case err != nil && q.Uncertain && !errors.Is(err, node.ErrUnknown):
		return nil, fmt.Errorf("%w: %w", node.ErrUnknown, err)
	case err != nil:
		return nil, err
	case reply.Status == pb.Reply_FAILED:
		return nil, errorOf(reply, k.opts.Errors)
	}
	return reply.Body, nil
}

// awaitAdmission waits until both the key and the kind have room for a request.
func (k *kind) awaitAdmission(ctx context.Context, q delivery.Request) (ofKey, ofKind *admission.Ticket, err error) {
	target := k.calls()
	if err := target.Reserve(q); err != nil {
		return nil, nil, err
	}
	defer target.Release(q)
	ofKey, err = target.Admit(ctx, k.eachKey, admission.Call{Lane: admission.LaneID{Name: q.Key}, Cost: 1 + len(q.Body)/bytesPerUser})
	if err != nil {
		return nil, nil, err
	}
	ofKind, err = target.Admit(ctx, k.allKeys, target.AdmissionOf(q))
	if err != nil {
		ofKey.Leave(false)
		return nil, nil, err
	}
	return ofKey, ofKind, nil
}

// retry returns the handler's answer, or the reason why there is none. It sets q.Uncertain once an
// attempt may have taken effect.
func (k *kind) retry(ctx context.Context, key string, q *pb.Request) (*pb.Reply, error) {
	for pause := time.Duration(0); ; {
		reply, err := exchange(ctx, k.method, k.target, key, q)
		if err != nil {
			return nil, err
		}
		q.Uncertain = q.Uncertain || reply.Uncertain
		switch reply.Status {
		case pb.Reply_OK, pb.Reply_FAILED:
			return reply, nil
		case pb.Reply_REFUSED:
			if err := errorOf(reply, k.opts.Errors); reply.Ran || !errors.Is(err, ErrCycle) {
				return nil, delivery.Transient(err)
			} else if q.Chain == nil || runningIn(ctx) != nil {
				return nil, err
			}
			unlink(q) // The handler that began the call has returned, so nothing waits for the call.
		case pb.Reply_RETRY:
		default:
			q.Uncertain = true
		}
		pause = syncx.Backoff(pause, minCallPause, maxCallPause)
		select {
		case <-time.After(syncx.Jitter(pause)):
		case <-drainingOf(ctx):
			return nil, fmt.Errorf("%w: %w: %w", node.ErrNoQuorum, call.ErrDraining, errorOf(reply, nil))
		case <-ctx.Done(): // The context's cause may be the outcome of another call, so it is left out.
			return nil, fmt.Errorf("%w: %w: %w", base.NotDone(ctx), errorOf(reply, nil), ctx.Err())
		}
	}
}

// exchange sends a request to the key's holder, and returns its reply.
func exchange(ctx context.Context, method call.Method[[]byte, []byte], target call.Target, key string, q *pb.Request) (*pb.Reply, error) {
	body, _ := q.MarshalVT() // These messages always encode.
	body, err := method.Call(ctx, target, key, body)
	if _, ran := errors.AsType[*call.Error](err); err != nil && !ran {
		return nil, err
	}
	reply := &pb.Reply{}
	err = errors.Join(err, reply.UnmarshalVT(body))
	if err != nil {
		return nil, fmt.Errorf("%w: %v", node.ErrUnknown, err)
	}
	return reply, nil
}

// A caller numbers the calls of one opened Kind, and tells the holder which results it no longer
// needs. An entity's record thus has about one result for each call in progress, at any rate of calls.
//
// A lane is a small number that a call reserves until it returns, so calls to one key that overlap have
// different lanes. A new call in a lane proves that the previous call has returned, and its result
// replaces that call's result. The floor is the number of the oldest call in progress. It removes the
// results of lanes that have fallen out of use.
type caller struct {
	id []byte

	mu    sync.Mutex // guards the fields below
	seq   uint64
	lanes map[string][]uint64 // by key: the number of each lane's call, or 0 if the lane is free
}

func newCaller() *caller { return &caller{id: randomID(), lanes: map[string][]uint64{}} }

// begin gives q its identity.
func (c *caller) begin(key string, q *pb.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seq++
	lanes := c.lanes[key]
	lane := slices.Index(lanes, 0)
	if lane < 0 {
		lane, lanes = len(lanes), append(lanes, 0)
	}
	lanes[lane], c.lanes[key] = c.seq, lanes
	q.Caller, q.Seq, q.Lane, q.Floor = c.id, c.seq, uint32(lane), c.seq
	for _, seq := range lanes {
		if seq != 0 {
			q.Floor = min(q.Floor, seq)
		}
	}
}

func (c *caller) end(key string, q *pb.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	lanes := c.lanes[key]
	lanes[q.Lane] = 0
	for len(lanes) > 0 && lanes[len(lanes)-1] == 0 {
		lanes = lanes[:len(lanes)-1]
	}
	c.lanes[key] = lanes
	if len(lanes) == 0 {
		delete(c.lanes, key)
	}
}

func randomID() []byte {
	id := make([]byte, 16)
	_, _ = rand.Read(id) // It never fails.
	return id
}
