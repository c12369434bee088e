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

// pendingUpgrade returns nil if no format waits, or if the system shard does not answer.
func (c *call) pendingUpgrade(ctx context.Context) *Upgrade {
	u, err := c.node.UpgradeStatus(ctx)
	if err != nil || u.Format == 0 {
		return nil
	}
	return &Upgrade{Format: u.Format, Remaining: seconds(u.Remaining), Obstacles: u.Obstacles}
}
