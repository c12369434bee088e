package admin

import (
	"context"
	"net/url"
	"strconv"
)

// SetReplicas changes the cluster's replication factor; see [node.Node.SetReplicas].
func (c *Client) SetReplicas(ctx context.Context, replicas int) error {
	return post(ctx, c, "set-replicas", url.Values{"replicas": {strconv.Itoa(replicas)}})
}

func (c *call) setReplicas() error {
	c.required("replicas")
	replicas := parsed(c, "replicas", "give 1, 3, 5 or 7", strconv.Atoi)
	if c.err != nil {
		return c.err
	}
	return c.node.SetReplicas(c.ctx(), replicas)
}
