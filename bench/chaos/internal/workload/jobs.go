package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/node"
)

// jobs has all nodes compete for one job a second. A quarter of the calls ask for an earlier job,
// whose completion must have survived the faults since then. A run's result is its token.
func jobs(c *Client) {
	c.Loop("job", 600*time.Millisecond, func(ctx context.Context) bool {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		number := int(c.Now() / time.Second)
		if rand.IntN(4) == 0 {
			number = rand.IntN(number + 1)
		}
		e := c.New(history.Event{Kind: history.Job, Shard: number%c.Shards + 1, Name: fmt.Sprint("job ", number)})
		result, err := c.N.ShardAt(e.Shard).RunOnce(ctx, e.Name, nil, func(_ context.Context, r *node.Run) ([]byte, error) {
			e.Token = uint64(r.Token())
			c.Emit(e)
			// Track watches the run, which then gives up when it is lost. The other runs ignore their loss, so
			// that they also try to complete when it is too late.
			if rand.IntN(2) == 0 {
				defer c.Track(e.Name, e.Shard, r)()
			}
			sleep(ctx, rand.N(600*time.Millisecond))
			return strconv.AppendUint(nil, e.Token, 10), nil
		})
		o := outcome(err)
		e.Value = string(result)
		c.Finish(e, o)
		return o == history.OK || o == history.Conflict
	})
}
