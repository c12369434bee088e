package peer

import (
	"context"
	"slices"
	"sync"

	"github.com/oarlock/oarlock/node/internal/storage/datadir"
	"github.com/oarlock/oarlock/node/internal/wire"
)

// Expelled reports whether a recovery has removed the node. No request goes to such a node, and its own
// requests are refused with a code that stops it.
func (c *Client) Expelled(node string) bool {
	return c.dir != nil && slices.Contains(c.dir.State().Recovery.Expelled, node)
}

// CheckExpelled returns datadir.ErrExpelled if a recovery has removed this node. Call it before the
// replicas start, because two expelled nodes may be a quorum of their former group.
//
// CheckExpelled asks the last known addresses until a running node of the cluster answers, for up to
// half an election timeout. If none answers, the node learns of its removal with a later request.
func (c *Client) CheckExpelled(ctx context.Context, cluster string) error {
	if c.Expelled(c.rt.ID.Node) {
		return datadir.ErrExpelled
	}
	ctx, cancel := context.WithTimeout(ctx, c.rt.Timing().Election/2)
	defer cancel()
	header := c.Header()
	header.Cluster = cluster
	var wg sync.WaitGroup
	for id, addr := range c.Known.Peers() {
		if c.Expelled(id) {
			continue
		}
		wg.Go(func() { // Stops with the answer or with ctx.
			reply := &wire.AskReply{}
			err := c.call(ctx, c.briefClient, addr, wire.MethodAsk, &wire.AskRequest{Header: header, Topic: []byte(RecoveryPingTopic), To: id}, reply)
			if err == nil && reply.GetFound() {
				cancel()
			}
		})
	}
	wg.Wait()
	return c.rt.Err()
}

// RecoveryPingTopic is a topic of Node.Ask that every node answers if its binary knows of recoveries.
const RecoveryPingTopic = "oarlock/recovery/ping"
