package admin

import (
	"context"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

// electionTimeout limits the wait for a shard's owner, for which Observe would wait indefinitely.
const electionTimeout = 10 * time.Second

// An Election is the state of a leader election. Node and Token are zero if it has no leader.
type Election struct {
	Shard int        `json:"shard"`
	Name  Text       `json:"name"`
	Node  string     `json:"node,omitempty"` // name of the leader's node
	Token node.Token `json:"token,omitempty,string"`
	Value Text       `json:"value,omitempty"`
}

// Election returns the current leader of an election. w must select a shard.
func (c *Client) Election(ctx context.Context, w Where, name string) (Election, error) {
	return get[Election](ctx, c, "election", w.values("name", name))
}

func (c *call) election() (Election, error) {
	s, name := c.requiredShard(), c.required("name")
	if c.err != nil {
		return Election{}, c.err
	}
	ctx, cancel := context.WithTimeout(c.ctx(), bridge.Allow(c.node, electionTimeout))
	defer cancel()
	for l, err := range s.Observe(ctx, name) {
		return Election{Shard: s.ID(), Name: Text(name), Node: l.Member.Label(), Token: l.Token, Value: Text(l.Value)}, err
	}
	return Election{}, node.ErrClosed
}
