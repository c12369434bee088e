package peer

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/node/internal/wire"
	"github.com/oarlock/oarlock/transport"
	"github.com/oarlock/oarlock/transport/rpc"
)

// Two processes have the same identity if they run in copies of one directory. That is unsafe. A
// copy has the Raft votes and promises of the original, and the original does not know how the copy
// votes afterwards. An older copy has forgotten what the original promised since.
//
// These rules detect and resolve duplicates:
//
//  1. Each node accepts only one process of every other node. A later incarnation replaces an
//     earlier one. Of two with the same incarnation, the first one heard stays.
//  2. A process that any node rejects stops. So a process that keeps running has been rejected by
//     none.
//  3. When the two processes meet, the younger one stops. A directory is used by one process at a
//     time, so the process that has run longer is the original.
//  4. Before a node introduces itself, it checks whether its previous process still runs at its
//     last address, because a copy of a running node would count as a later incarnation.
//  5. A process that stopped must not return through a restart, which would make it the later
//     incarnation. Its directory is marked until an operator decides which copy to keep.
//
// A duplicate is detected only when the processes or their peers meet. Two copies that start on
// different sides of a partition are two voters until it heals, and no peer can know better. A node
// forgets which processes it has heard when it stops.

const (
	challengeTimeout     = 2 * time.Second        // timeout for the answers to one challenge
	formerConnectTimeout = 500 * time.Millisecond // timeout for a connection to the previous address
	formerAnswerTimeout  = 5 * time.Second        // further time for the answer of a process there
	maxChallengePeers    = 16                     // most peers asked in a challenge
)

// Refused fails the node because a peer accepts another process with this node's identity.
func (c *Client) Refused(by string) {
	c.rt.Fail(fmt.Errorf("%w: %s knows another process with this node's identity %s: %w: delete one and start that node with an empty directory; to keep "+
		"this one, delete the file %s in Config.Dir = %q", base.ErrDirLocked, by, c.rt.ID.Node, datadir.ErrCopied, datadir.CopiedFile, c.rt.Config.Dir))
}

// ProbeFormer checks whether the process that last ran in this directory, or in its original, still
// runs at another address. If so, this directory is a copy and the node fails.
//
// The address is usually dead, so the connection gets little time. A process that accepts the
// connection may be busy or distant, and gets longer.
func (c *Client) ProbeFormer(ctx context.Context) error {
	former := c.openAddresses()
	if former == "" || former == c.Addr() {
		return nil
	}
	answerTimeout := formerAnswerTimeout
	if end, ok := ctx.Deadline(); ok {
		answerTimeout = min(answerTimeout, time.Until(end)/2) // Leave time to open the node.
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	limit := time.AfterFunc(formerConnectTimeout, cancel)
	defer limit.Stop()
	// The transport's Dial includes the handshake, but reports the connection to this trace.
	trace := &httptrace.ClientTrace{ConnectDone: func(_, _ string, err error) {
		if err == nil {
			limit.Reset(answerTimeout)
		}
	}}
	if conn, err := c.transport.Dial(httptrace.WithClientTrace(ctx, trace), transport.RPC, former); err == nil {
		_ = conn.Close()
		_ = c.probe(ctx, former) // A process that does not answer is presumed gone.
	}
	return c.rt.Err()
}

// Conflict is called when gossip sees another process with this node's identity.
//
// If both have the same incarnation, each peer accepts the one that it heard first. Otherwise peers
// accept the later incarnation once they hear of it. That process is the copy, and it stops when it
// meets this one. This process then continues only if the copy stops or all peers accept this
// process.
func (c *Client) Conflict(other membership.Record) {
	if !c.challenge(other.Addr) && other.Incarnation != c.rt.ID.Incarnation {
		c.Refused(other.Addr)
	}
}

// challenge asks the duplicate process and other nodes whether they accept this process. Any
// rejection stops this node. It reports whether the duplicate is stopping or all other nodes accept
// this process.
func (c *Client) challenge(duplicateAddr string) bool {
	ctx, cancel := context.WithTimeout(c.rt.Ctx, challengeTimeout)
	defer cancel()
	var wg sync.WaitGroup
	var accepted atomic.Int32
	others, asked := 0, 0
	for _, m := range c.Gossip.Members() {
		if m.ID == c.rt.ID.Node || m.State == membership.Left {
			continue
		}
		others++
		if m.State == membership.Alive && asked < maxChallengePeers {
			asked++
			wg.Go(func() { // Stops when answered or when ctx ends.
				if c.probe(ctx, m.Addr) == nil {
					accepted.Add(1)
				}
			})
		}
	}
	var remote *rpc.RemoteError
	yields := errors.As(c.probe(ctx, duplicateAddr), &remote) && remote.Code == wire.CodeClosing
	wg.Wait()
	return yields || others > 0 && int(accepted.Load()) == others
}

// probe introduces this process to the node at addr. If that node accepts another process with the
// same identity, this node stops.
func (c *Client) probe(ctx context.Context, addr string) error {
	q := &wire.ClusterRequest{Header: c.Header(), Age: uint64(c.Age())}
	err := c.CallAddr(ctx, addr, wire.MethodCluster, q, &wire.ClusterReply{})
	if err != nil {
		c.rt.Log.Debug("identity probe failed", "addr", addr, "err", err)
	}
	return err
}

// Admit rejects requests from a process that is not the accepted one for its node. From a duplicate
// of this node, it admits only the request that decides which of the two continues.
func (c *Client) Admit(method uint16, h *wire.Header) error {
	switch {
	case c.Expelled(h.GetFrom()):
		return &rpc.RemoteError{Code: wire.CodeExpelled, Text: "a recovery has removed the caller from the cluster"}
	case c.Gossip.Admit(h.GetFrom(), h.GetIncarnation(), h.GetNonce()):
		return nil
	case h.GetFrom() == c.rt.ID.Node && method == wire.MethodCluster:
		return nil
	case h.GetFrom() == c.rt.ID.Node:
		return &rpc.RemoteError{Code: wire.CodeClosing, Text: "the caller has this node's identity, and the conflict is not resolved yet"}
	}
	return &rpc.RemoteError{Code: wire.CodeTwin, Text: fmt.Sprintf("this node knows another process of node %s", h.GetFrom())}
}

// ResolveDuplicate decides which of two processes continues when a duplicate of this node calls.
// The process that has run longer wins. Either the caller is told to stop, or this node stops.
func (c *Client) ResolveDuplicate(q *wire.ClusterRequest) error {
	h := q.GetHeader()
	if h.GetFrom() != c.rt.ID.Node || h.GetNonce() == c.nonce {
		return nil
	}
	if time.Duration(q.GetAge()) > c.Age() {
		c.Refused("an older process")
		return &rpc.RemoteError{Code: wire.CodeClosing, Text: "the node is closing"}
	}
	return &rpc.RemoteError{Code: wire.CodeTwin, Text: fmt.Sprintf("node %s is already running at this address", c.rt.ID.Node)}
}
