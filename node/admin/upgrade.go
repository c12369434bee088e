package admin

import "context"

// Upgrade describes an upgrade that can still be rolled back; see [node.UpgradeStatus].
type Upgrade struct {
	Format    uint32   `json:"format"` // the next format that waits
	Remaining Seconds  `json:"remaining_seconds"`
	Obstacles []string `json:"obstacles,omitempty"`
}

// FinishUpgrade raises the cluster's format now, which rules out a rollback; see
// [node.Node.FinishUpgrade].
func (c *Client) FinishUpgrade(ctx context.Context) error { return post(ctx, c, "finish-upgrade", nil) }

func (c *call) finishUpgrade() error { return c.node.FinishUpgrade(c.ctx()) }

// pendingUpgrade returns nil if no format waits.
func (c *call) pendingUpgrade(ctx context.Context) (*Upgrade, error) {
	u, err := c.node.UpgradeStatus(ctx)
	if err != nil || u.Format == 0 {
		return nil, err
	}
	return &Upgrade{Format: u.Format, Remaining: seconds(u.Remaining), Obstacles: u.Obstacles}, nil
}
