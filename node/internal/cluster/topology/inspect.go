package topology

import "context"

// FetchLayout asks one node for its layouts, as [Cluster.PollLayout] does. It is for tests.
func (c *Cluster) FetchLayout(ctx context.Context, node string) { c.fetchLayout(ctx, node) }
