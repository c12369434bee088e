package sweep

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/syncx"
	"github.com/oarlock/oarlock/node/internal/bridge"
)

const (
	// maxClocks is how many peers are asked for their time.
	maxClocks = 4
	// clockLife is how long a comparison of the clocks is used.
	clockLife = time.Minute
	// clockPatience keeps a frozen peer from delaying a round for long.
	clockPatience = time.Second
)

// A clock tells the time by the median of several nodes' wall clocks. One clock that is a year ahead would
// otherwise write that round into the user's rows, which would then refuse every true round.
//
// Between comparisons, the time advances by the monotonic clock, so a step of the wall clock has no effect.
type clock struct {
	node      *node.Node
	wall      func() time.Time
	comparing syncx.Mutex
	latest    atomic.Pointer[reading]
}

// A reading is a wall clock's value at a local, monotonic time.
type reading struct{ value, at time.Time }

func (r reading) now() time.Time { return r.value.Add(time.Since(r.at)) }

// now may only be called after refresh has succeeded.
func (c *clock) now() time.Time { return c.latest.Load().now() }

// expiry returns when the clocks must be compared again.
func (c *clock) expiry() time.Time { return c.latest.Load().at.Add(clockLife) }

// refresh compares the clocks, unless that has happened recently. It fails only if ctx ends.
func (c *clock) refresh(ctx context.Context) error {
	if err := c.comparing.Lock(ctx); err != nil {
		return err
	}
	defer c.comparing.Unlock()
	previous := c.latest.Load()
	if previous != nil && time.Since(previous.at) < clockLife {
		return nil
	}
	times, asked := c.askPeers(ctx)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	times = append(times, c.wall().Round(0))
	if previous != nil && asked > 0 && len(times) == 1 {
		times[0] = previous.now() // Silent peers must not leave the decision to a clock that they had outvoted.
	} else if previous != nil && len(times)%2 == 0 {
		times = append(times, previous.now()) // The previous result breaks a tie.
	}
	slices.SortFunc(times, time.Time.Compare)
	c.latest.Store(&reading{value: times[(len(times)-1)/2], at: time.Now()}) // Of two clocks, the later one is the riskier.
	return nil
}

// askPeers returns the times of those peers that answer. Releases up to 0.9.0 do not.
func (c *clock) askPeers(ctx context.Context) (times []time.Time, asked int) {
	peers := slices.DeleteFunc(slices.Collect(c.node.Members()), func(m node.Member) bool {
		return m.State != node.MemberAlive || m.ID == c.node.ID()
	})
	rand.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
	peers = peers[:min(len(peers), maxClocks)]
	ctx, cancel := context.WithTimeout(base.InBackground(ctx), bridge.Allow(c.node, clockPatience))
	defer cancel()
	readings, errs := syncx.TryMap(peers, func(m node.Member) (r reading, _ error) {
		answer, err := c.node.Ask(ctx, m.ID, base.ClockTopic, nil)
		if err == nil {
			r.at = time.Now()
			err = r.value.UnmarshalBinary(answer)
		}
		return r, err
	})
	for i, r := range readings {
		if errs[i] == nil {
			times = append(times, r.now())
		}
	}
	return times, len(peers)
}
