package sweep

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base"
	"github.com/oarlock/oarlock/node/internal/base/finding"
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

	tieWarning = "the clock of node %s is more than a minute behind that of node %s, and loop %q has no majority for either"
	tieAdvice  = "correct the wrong clock"
)

// A clock tells the time by the median of several nodes' wall clocks. One clock that is a year ahead would
// otherwise write that round into the user's rows, which would then refuse every true round.
//
// Between comparisons, the time advances by the monotonic clock, so a step of the wall clock has no effect.
type clock struct {
	node      *node.Node
	loop      string
	own       string // the node's name
	wall      func() time.Time
	warnings  *warnings
	comparing syncx.Mutex
	latest    atomic.Pointer[comparison]
}

// A reading is the value of a node's wall clock at a local, monotonic time.
type reading struct {
	node      string
	value, at time.Time
}

func (r reading) now() time.Time { return r.value.Add(time.Since(r.at)) }

// A comparison is the result of asking the clocks once. It is immutable.
type comparison struct {
	at     time.Time
	chosen reading
	// upper is the median, or the later of the two middle clocks.
	upper reading
	// hasPeers means that the node has had peers, and isConfirmed that it has had none or that one has answered.
	hasPeers, isConfirmed bool
}

func (c *clock) init(n *node.Node, loop string, wall func() time.Time, w *warnings) {
	c.warnings = w
	c.node = n
	c.loop = loop
	c.own = cmp.Or(n.Name(), n.ID())
	c.wall = wall
	c.comparing.Init()
}

// now, like the other methods that read the time, may only be called after refresh has succeeded.
func (c *clock) now() time.Time { return c.latest.Load().chosen.now() }

// expiry returns when the clocks must be compared again.
func (c *clock) expiry() time.Time { return c.latest.Load().at.Add(clockLife) }

// confirmsBefore reports whether most clocks agree that t is in the future.
func (c *clock) confirmsBefore(t time.Time) bool {
	latest := c.latest.Load()
	return latest.isConfirmed && latest.upper.now().Before(t) && latest.chosen.now().Before(t)
}

// prefer breaks a tie between two clocks, if only the later clock has reached a time that is known to have passed.
func (c *clock) prefer(passed time.Time) {
	latest := c.latest.Load()
	if latest.chosen.now().Before(passed) && !latest.upper.now().Before(passed) {
		next := *latest
		next.chosen = latest.upper
		c.latest.CompareAndSwap(latest, &next) // A newer comparison is checked when that one expires.
	}
}

// refresh compares the clocks, unless that has happened recently. It fails only if ctx ends.
func (c *clock) refresh(ctx context.Context) error {
	if err := c.comparing.Lock(ctx); err != nil {
		return err
	}
	defer c.comparing.Unlock()
	if previous := c.latest.Load(); previous != nil && time.Since(previous.at) < clockLife {
		return nil
	}
	readings, asked := c.askPeers(ctx)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	readings = append(readings, reading{node: c.own, value: c.wall().Round(0), at: time.Now()})
	slices.SortFunc(readings, compareReadings)
	lower := readings[(len(readings)-1)/2]
	upper := readings[len(readings)/2]
	// Of two clocks, the later one is the riskier.
	next := &comparison{at: time.Now(), chosen: lower, upper: upper, hasPeers: asked > 0}
	if previous := c.latest.Load(); previous != nil {
		next.hasPeers = next.hasPeers || previous.hasPeers
		if asked > 0 && len(readings) == 1 { // Silent peers must not leave the decision to a clock that they had outvoted.
			next.chosen = previous.chosen
		} else { // The previous result breaks a tie.
			next.chosen = slices.SortedFunc(slices.Values([]reading{lower, upper, previous.chosen}), compareReadings)[1]
		}
	}
	next.isConfirmed = len(readings) > 1 || !next.hasPeers
	c.latest.Store(next)
	c.warnings.setIf(upper.now().Sub(lower.now()) > clockLife, finding.LoopClocksDiffer, tieAdvice, tieWarning, lower.node, upper.node, c.loop)
	return nil
}

func compareReadings(a, b reading) int { return a.now().Compare(b.now()) }

// askPeers returns the readings of those peers that answer.
func (c *clock) askPeers(ctx context.Context) (answered []reading, asked int) {
	peers := samplePeers(c.node, maxClocks)
	ctx, cancel := context.WithTimeout(base.InBackground(ctx), bridge.Allow(c.node, clockPatience))
	defer cancel()
	readings, errs := syncx.TryMap(peers, func(m node.Member) (reading, error) {
		answer, err := c.node.Ask(ctx, m.ID, base.ClockTopic, nil)
		r := reading{node: m.Label(), at: time.Now()}
		if err == nil {
			err = r.value.UnmarshalBinary(answer)
		}
		return r, err
	})
	for i, r := range readings {
		if errs[i] == nil {
			answered = append(answered, r)
		}
	}
	return answered, len(peers)
}

// samplePeers returns up to limit other live nodes, chosen at random.
func samplePeers(n *node.Node, limit int) []node.Member {
	peers := slices.DeleteFunc(slices.Collect(n.Members()), func(m node.Member) bool {
		return m.State != node.MemberAlive || m.ID == n.ID()
	})
	rand.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
	return peers[:min(len(peers), limit)]
}
