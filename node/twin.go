package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/membership"
	"github.com/oarlock/oarlock/node/internal/raft"
	"github.com/oarlock/oarlock/node/internal/wire"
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
	challengeTime  = 2 * time.Second        // timeout for the answers to one challenge
	formerTime     = 500 * time.Millisecond // timeout for the answer of a previous process
	challengePeers = 16                     // most peers asked in a challenge
	copyStarts     = 1 << 20                // more incarnations than any copy has had
)

// errCopied marks the failure of a node whose directory is one of two copies.
var errCopied = errors.New("its directory is one of two copies")

// refused fails the node because a peer accepts another process with this node's identity.
func (n *Node) refused(by string) {
	n.fail(fmt.Errorf("%w: %s knows another process with this node's identity %s: %w: delete one and start that node with an empty directory; to keep "+
		"this one, delete the file %s in Config.Dir = %q", ErrDirLocked, by, n.ID(), errCopied, copiedFile, n.c.Dir))
}

// mark writes a marker file that prevents further starts, if the node failed because its directory
// is a duplicate or outdated.
func (n *Node) mark() {
	why := n.Err()
	file := ""
	switch {
	case errors.Is(why, errCopied):
		file = copiedFile
	case errors.Is(why, raft.ErrWentBack):
		file = outdatedFile
	default:
		return
	}
	err := n.home.replace(file, []byte(why.Error()+"\n"))
	if err == nil && file == copiedFile {
		err = n.founding.overtake()
	}
	if err != nil {
		n.log.Error("cannot mark the directory, which must not be started again", "err", err)
	}
}

// overtake raises the incarnation far above that of the other copy, so that peers accept this
// directory if the operator keeps it.
func (f *founding) overtake() error {
	return f.store(func(h *home) bool {
		h.id.Incarnation += copyStarts
		h.id.BootID = ""
		return true
	})
}

// markInTime marks the directory, but stops waiting after StallTimeout if the disk is stalled.
func (n *Node) markInTime() {
	if n.home == nil {
		return
	}
	done := make(chan struct{})
	go func() { // Stops when the file is written. This function waits for it unless the disk stalls.
		defer close(done)
		n.mark()
	}()
	t := time.NewTimer(n.c.StallTimeout)
	defer t.Stop()
	select {
	case <-done:
	case <-t.C:
	}
}

// meetFormer checks whether the process that last ran in this directory, or in its original, still
// runs at another address. If so, this directory is a copy and the node fails. It waits at most 500
// ms for the answer.
func (n *Node) meetFormer(ctx context.Context) error {
	former := n.openAddresses()
	if former == "" || former == n.Addr() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, formerTime)
	defer cancel()
	_ = n.meet(ctx, former) // A process that does not answer is presumed gone.
	return n.Err()
}

// conflict is called when gossip sees another process with this node's identity.
//
// If both have the same incarnation, each peer accepts the one that it heard first. Otherwise peers
// accept the later incarnation once they hear of it. That process is the copy, and it stops when it
// meets this one. This process then continues only if the copy stops or all peers accept this
// process.
func (n *Node) conflict(other membership.Record) {
	n.life.tasks.spawn(func() { // Stops after the challenge timeout or when the node stops.
		<-n.life.opened // Gossip hears other nodes before its own Open has returned.
		if !n.challenge(other.Addr) && other.Incarnation != n.me.Incarnation {
			n.refused(other.Addr)
		}
	})
}

// challenge asks the duplicate process and other nodes whether they accept this process. Any
// rejection stops this node. It reports whether the duplicate is stopping or all other nodes accept
// this process.
func (n *Node) challenge(rival string) bool {
	ctx, cancel := context.WithTimeout(n.life.ctx, challengeTime)
	defer cancel()
	var wg sync.WaitGroup
	var listen atomic.Int32
	others, asked := 0, 0
	for _, m := range n.net.gossip.Members() {
		if m.ID == n.ID() || m.State == membership.Left {
			continue
		}
		if others++; m.State == membership.Alive && asked < challengePeers {
			asked++
			wg.Go(func() { // Stops when answered or when ctx ends.
				if n.meet(ctx, m.Addr) == nil {
					listen.Add(1)
				}
			})
		}
	}
	var remote *rpc.RemoteError
	yields := errors.As(n.meet(ctx, rival), &remote) && remote.Code == wire.CodeClosing
	wg.Wait()
	return yields || others > 0 && int(listen.Load()) == others
}

// meet introduces this process to the node at addr. If that node accepts another process with the
// same identity, this node stops.
func (n *Node) meet(ctx context.Context, addr string) error {
	q := &wire.ClusterRequest{Header: n.header(), Age: uint64(n.age())}
	err := n.askAddr(ctx, addr, wire.MethodCluster, q, &wire.ClusterReply{})
	if err != nil {
		n.aside().Debug("nobody said whether this process is listened to", "addr", addr, "err", err)
	}
	return err
}

// age returns the time since this node was opened.
func (n *Node) age() time.Duration { return n.env.Clock.Now() - n.net.opened }

// admit rejects requests from a process that is not the accepted one for its node. From a duplicate
// of this node, it admits only the request that decides which of the two continues.
func (n *Node) admit(method uint16, h *wire.Header) error {
	switch {
	case n.net.gossip.Admit(h.GetFrom(), h.GetIncarnation(), h.GetNonce()):
		return nil
	case h.GetFrom() == n.ID() && method == wire.MethodCluster:
		return nil
	case h.GetFrom() == n.ID():
		return &rpc.RemoteError{Code: wire.CodeClosing, Text: "this is not known yet to be the right process of the caller's node"}
	}
	return &rpc.RemoteError{Code: wire.CodeTwin, Text: fmt.Sprintf("another process of node %s is known here", h.GetFrom())}
}

// settle decides which of two processes continues when a duplicate of this node calls. The process
// that has run longer wins. Either the caller is told to stop, or this node stops.
func (n *Node) settle(q *wire.ClusterRequest) error {
	h := q.GetHeader()
	if h.GetFrom() != n.ID() || h.GetNonce() == n.net.nonce {
		return nil
	}
	if time.Duration(q.GetAge()) > n.age() {
		n.refused("an older process")
		return &rpc.RemoteError{Code: wire.CodeClosing, Text: "the node is closing"}
	}
	return &rpc.RemoteError{Code: wire.CodeTwin, Text: fmt.Sprintf("node %s runs here", n.ID())}
}
