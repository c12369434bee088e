package nodetest

import (
	"context"
	"io"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/env"
)

// Restore wipes the disk of node i, which must be down, and runs [node.Restore] on it. Restart then
// starts the first node of the new cluster. Stop all other nodes before that, and Wipe those that
// should join the new cluster.
func (c *Cluster) Restore(i int, backups ...io.ReadSeeker) node.RestoreReport {
	c.t.Helper()
	c.Wipe(i)
	e := &env.Env{Clock: env.NewVirtual(time.Now()), MaxFormat: c.member(i).binaryFormat()} // Restore closes the clock
	e.FS, e.RaftFS = c.Disk(i).mount()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	report, err := node.Restore(env.With(ctx, e), dir, backups, nil)
	if err != nil {
		c.t.Fatalf("restore node %d: %v", i, err)
	}
	return report
}
