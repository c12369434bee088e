package admin

import (
	"context"
	"errors"
)

// startup is the answer of the route of that name.
type startup struct {
	Started bool   `json:"started"`
	Reason  string `json:"reason,omitempty"` // what the node is waiting for
}

// Startup returns nil if the next node of a rollout may be restarted, and otherwise says why not.
// It can take 10 s; see [node.Node.CheckStartup].
func (c *Client) Startup(ctx context.Context) error {
	s, err := get[startup](ctx, c, "startup", nil)
	if err == nil && !s.Started {
		err = errors.New(s.Reason)
	}
	return err
}

func (c *call) startup() (startup, error) {
	if err := c.node.CheckStartup(c.ctx()); err != nil {
		return startup{Reason: c.disclose(err.Error())}, nil
	}
	return startup{Started: true}, nil
}
