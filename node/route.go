package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport/rpc"
)

// Bounds of the backoff between the attempts of a call.
const (
	firstPause = 5 * time.Millisecond
	lastPause  = 100 * time.Millisecond
)

// watching returns the context for an iterator, which runs the user's code between its steps. The
// context ends with ctx or when the node stops. Close does not wait for the iterator.
func (n *Node) watching(ctx context.Context) (c context.Context, end func()) {
	c, cancel := context.WithCancelCause(ctx)
	// Runs at most once.
	stop := context.AfterFunc(n.life.ctx, func() { cancel(context.Cause(n.life.ctx)) })
	return c, func() {
		stop()
		cancel(nil)
	}
}

// begin admits a public call. The returned context ends with ctx or when the node stops. If bounded
// is set and ctx has no deadline, it also ends after RequestTimeout. The caller must call the
// returned function when the call is over.
func (n *Node) begin(ctx context.Context, bounded bool) (c context.Context, end func(), err error) {
	call, err := n.newCall(ctx, bounded)
	// Keep this function small enough to inline, so that the method value is not allocated.
	return call, call.end, err
}

func (n *Node) newCall(ctx context.Context, bounded bool) (*callCtx, error) {
	if !n.life.calls.enter() {
		return nil, n.closedErr()
	}
	if n.life.ctx.Err() != nil {
		n.life.calls.leave()
		return nil, n.closedErr()
	}
	call := &callCtx{n: n, of: ctx}
	if _, ok := ctx.Deadline(); bounded && !ok {
		call.until = time.Now().Add(n.c.RequestTimeout)
	}
	return call, nil
}

// bounded returns ctx, with a timeout of RequestTimeout if it has no deadline.
func (n *Node) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, n.c.RequestTimeout)
}

func (n *Node) closedErr() error {
	if err := n.Err(); err != nil {
		return fmt.Errorf("%w: %w", ErrClosed, err)
	}
	return ErrClosed
}

// sessionEnded returns the error for a call whose session has ended: ErrClosed if the node is
// stopping, and ErrLost otherwise.
func (n *Node) sessionEnded() error {
	n.life.mu.Lock()
	ending := n.life.closed != nil
	n.life.mu.Unlock()
	if ending || n.life.retired.Load() {
		return n.closedErr()
	}
	return fmt.Errorf("%w: the session ended", ErrLost)
}

// header returns the header for this node's requests.
func (n *Node) header() *wire.Header {
	h := &wire.Header{From: n.ID(), Version: 1, Incarnation: n.me.Incarnation, Nonce: n.net.nonce}
	if cl := n.cluster.Load(); cl != nil {
		h.Cluster, h.Version = cl.plan.GetCluster(), max(minFormat, cl.plan.GetFormat(), cl.wireFormat.Load())
	}
	return h
}

// errNoAddress means that gossip knows no address for the node.
var errNoAddress = errors.New("no address is known")

// ask calls a method on another node. It returns the errors of rpc.Client.Call, or an error if the
// node's address is unknown.
func (n *Node) ask(ctx context.Context, node string, method uint16, q, reply wire.Message) error {
	addr, ok := n.net.gossip.Addr(node)
	if !ok {
		return fmt.Errorf("node %s: %w", node, errNoAddress)
	}
	return n.askAddr(ctx, addr, method, q, reply)
}

func (n *Node) askAddr(ctx context.Context, addr string, method uint16, q, reply wire.Message) error {
	b, err := q.MarshalVT()
	if err != nil {
		return fmt.Errorf("encode request: %w", err)
	}
	n.stats.requestsSent.Add(1)
	client := n.net.client
	if q, ok := q.(*wire.OwnerRequest); ok && patient(q) {
		client = n.net.waits
	}
	body, err := client.Call(ctx, addr, method, b)
	if err != nil {
		var remote *rpc.RemoteError
		if errors.As(err, &remote) && remote.Code == wire.CodeTwin {
			n.refused(addr)
		}
		return err
	}
	if err := reply.UnmarshalVT(body); err != nil {
		return fmt.Errorf("decode reply: %w", err)
	}
	return nil
}

// notDone reports whether a failed request was certainly not executed.
func notDone(err error) bool {
	var remote *rpc.RemoteError
	return errors.Is(err, rpc.ErrNotSent) || errors.Is(err, errNoAddress) || errors.As(err, &remote)
}

// attemptTime returns the timeout for one attempt of a call.
func (n *Node) attemptTime() time.Duration { return max(n.c.ElectionTimeout*3/2, 500*time.Millisecond) }

// ampleTime returns the timeout for slow attempts and for the node's own calls. RequestTimeout only
// says how long callers without a deadline wait, and may be too short for both.
func (n *Node) ampleTime() time.Duration { return max(n.c.RequestTimeout, defaultRequestTimeout) }

// longer returns the timeout for the next attempt after one that exceeded limit.
func (n *Node) longer(limit time.Duration) time.Duration {
	return min(2*limit, max(n.ampleTime(), limit))
}

// sleep waits for d. It returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 || ctx.Err() != nil {
		return ctx.Err() == nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
