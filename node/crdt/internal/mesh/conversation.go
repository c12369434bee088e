package mesh

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oarlock/oarlock/node/crdt/internal/crdtpb"
	"github.com/oarlock/oarlock/node/crdt/internal/state"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

const (
	requestTimeout = 5 * time.Second
	// pageBytes bounds how long a merge delays local calls, and a page other traffic.
	pageBytes = 256 << 10
)

// A conversation is a series of requests to one replica. It fails if that replica is replaced.
type conversation struct {
	*Replica
	peer       string
	peerWriter uint64 // zero before the first reply
	acked      uint64 // how much of this replica's own log the peer has
}

// repair pulls the logs in which the peer is ahead, except those that are being pulled already.
func (c *conversation) repair(ctx context.Context, n need) error {
	switch n {
	case needNothing:
		return nil
	case needChecksum:
		reply, err := c.ask(ctx, &crdtpb.Request{WantChecksum: true})
		if err != nil || reply.Checksum == c.checksum() {
			return err
		}
	}
	theirs, err := c.peerDigest(ctx, n == needHello)
	if err != nil {
		return err
	}
	for _, v := range theirs {
		if _, err := c.tryPull(ctx, v); err != nil {
			return err
		}
	}
	return nil
}

// sync returns once each replica has what the other had at the start.
func (c *conversation) sync(ctx context.Context) error {
	theirs, err := c.peerDigest(ctx, false)
	if err != nil {
		return err
	}
	if err := c.pushMissing(ctx, theirs); err != nil {
		return err
	}
	for _, v := range theirs {
		if err := c.pull(ctx, v); err != nil {
			return err
		}
	}
	return nil
}

// peerDigest exchanges clock readings, and returns the peer's versions by writer.
func (c *conversation) peerDigest(ctx context.Context, hello bool) (map[uint64]*crdtpb.Version, error) {
	q := &crdtpb.Request{WantDigest: true, Hello: hello}
	c.View(func(s *state.State, now time.Duration) { q.Clocks = s.Clocks(now) })
	reply, err := c.ask(ctx, q)
	versions := map[uint64]*crdtpb.Version{}
	for _, v := range reply.GetDigest() {
		versions[v.Writer] = v
	}
	return versions, err
}

func (c *conversation) pushMissing(ctx context.Context, theirs map[uint64]*crdtpb.Version) error {
	for _, v := range c.digest() {
		if state.Ahead(v, theirs[v.Writer]) {
			if err := c.push(ctx, v.Writer, theirs[v.Writer].GetThrough()); err != nil {
				return err
			}
		}
	}
	return nil
}

// push sends the part of a writer's log that follows base.
func (c *conversation) push(ctx context.Context, writer, base uint64) error {
	end := c.through(writer)
	for cursor := (&crdtpb.Cursor{Writer: writer, Base: base}); cursor != nil; {
		var pages []*crdtpb.Delta
		c.View(func(s *state.State, now time.Duration) {
			// What was written during the transfer is taken in one piece. Otherwise a fast writer could
			// stay ahead of the cursor forever.
			for len(pages) == 0 || cursor != nil && cursor.After >= end {
				page := s.Page(cursor, pageBytes, now)
				pages, cursor = append(pages, page), page.Next
			}
		})
		for _, page := range pages {
			if _, err := c.ask(ctx, &crdtpb.Request{Push: page}); err != nil {
				return err
			}
		}
	}
	return nil
}

// pull is like tryPull, but waits for its turn.
func (c *conversation) pull(ctx context.Context, theirs *crdtpb.Version) error {
	for {
		busy, err := c.tryPull(ctx, theirs)
		if busy == nil {
			return err
		}
		select {
		case <-busy:
		case <-ctx.Done():
			return syncx.Cause(ctx)
		}
	}
}

// tryPull fetches a log if the peer's version is ahead. A new replica must not fetch the same log
// from every peer, so if another pull is running, tryPull only returns the channel of that pull.
func (c *conversation) tryPull(ctx context.Context, theirs *crdtpb.Version) (busy <-chan struct{}, err error) {
	var cursor *crdtpb.Cursor
	id := theirs.Writer
	c.View(func(s *state.State, _ time.Duration) {
		if ours := s.Version(id); state.Ahead(theirs, ours) {
			busy = c.pulls[id]
			if busy == nil {
				c.pulls[id], cursor = make(chan struct{}), &crdtpb.Cursor{Writer: id, Base: ours.Through}
			}
		}
	})
	if cursor == nil {
		return busy, nil
	}
	for cursor != nil && err == nil {
		var reply *crdtpb.Reply
		reply, err = c.ask(ctx, &crdtpb.Request{Pull: cursor})
		cursor = reply.GetDelta().GetNext()
		if theirs.Extra == 0 && c.through(id) >= theirs.Through {
			break // The writer's own push was faster.
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.pulls[id])
	delete(c.pulls, id)
	c.signal() // The new entries may expire sooner than the others.
	return nil, err
}

// ask sends a request, and merges the clocks and the delta of the reply.
func (c *conversation) ask(ctx context.Context, q *crdtpb.Request) (*crdtpb.Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, bridge.Allow(c.node, requestTimeout))
	defer cancel()
	q.From, q.To = c.writer, c.peerWriter
	body, err := q.MarshalVT()
	if err == nil {
		body, err = c.node.Ask(ctx, c.peer, c.topic, body)
	}
	if err != nil {
		return nil, err
	}
	reply := &crdtpb.Reply{}
	err = reply.UnmarshalVT(body)
	if err == nil {
		c.View(func(s *state.State, now time.Duration) {
			err = errors.Join(s.MergeClocks(reply.Clocks, now), s.Merge(reply.Delta, now))
		})
	}
	if err != nil {
		return nil, fmt.Errorf("read the reply of node %s: %w", c.peer, err)
	}
	c.peerWriter, c.acked = reply.From, reply.Acked
	return reply, nil
}

// answer serves a peer's request.
func (r *Replica) answer(_ context.Context, from string, body []byte) (_ []byte, err error) {
	q, reply := &crdtpb.Request{}, &crdtpb.Reply{From: r.writer, Clocks: map[uint64]int64{}}
	if err := q.UnmarshalVT(body); err != nil {
		return nil, fmt.Errorf("read the request: %w", err)
	}
	if q.To != 0 && q.To != r.writer {
		return nil, errors.New("the value was reopened during the exchange")
	}
	r.View(func(s *state.State, now time.Duration) {
		err = errors.Join(s.MergeClocks(q.Clocks, now), s.Merge(q.Push, now))
		s.CorrectClocks(reply.Clocks, q.Clocks, now)
		s.CorrectClocks(reply.Clocks, q.Push.GetClocks(), now)
		reply.Acked = s.Through(q.From)
		if q.WantChecksum {
			reply.Checksum = s.Checksum()
		}
		if q.WantDigest {
			reply.Digest = s.Digest()
		}
		if q.Pull != nil {
			reply.Delta = s.Page(q.Pull, pageBytes, now)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("read the request: %w", err)
	}
	if q.Hello {
		r.peers.greeted(from)
	}
	r.signal()
	return reply.MarshalVT()
}

func (r *Replica) digest() []*crdtpb.Version {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state.Digest()
}

func (r *Replica) checksum() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state.Checksum()
}

func (r *Replica) through(writer uint64) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state.Through(writer)
}
