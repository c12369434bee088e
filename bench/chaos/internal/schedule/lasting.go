package schedule

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
)

const (
	// settleTime lets owners and partitions reach their places before a lasting fault begins.
	settleTime = 15 * time.Second
	// adaptTime is the part of a lasting fault that precedes the measurement.
	adaptTime = time.Minute
)

// runLasting injects the lasting fault into the owner of shard 1 or into all nodes, measures, heals
// the fault and waits for recovery.
func (s *Schedule) runLasting(ctx context.Context) error {
	if !sleep(ctx, settleTime+s.duration(0, longestCalm)) {
		return nil
	}
	f := s.Lasting
	e := s.recorder.New(history.Event{Kind: history.Fault, Name: f.Name, Note: f.Details})
	e.Node = s.Log.Holder(history.ShardName(1))
	fault, target := &cycle{phases: f.Phases, nodes: []int{e.Node}, now: s.Now}, fmt.Sprint("node ", e.Node)
	if f.Shared {
		fault.nodes, target, e.Note = s.rand.Perm(s.Nodes), "every node", history.AllNodes
	}
	s.logf(e.Start, fmt.Sprintf("%s: %s %s", f.Name, target, f.Details))
	err := s.measure(ctx, fault)
	s.recorder.Finish(e, history.OK)
	if f.Heal != nil {
		err = errors.Join(err, fault.apply(f.Heal))
	}
	if err != nil {
		return fmt.Errorf("inject %s on %s: %w", f.Name, target, err)
	}
	if f.ReturnWithin > 0 {
		s.awaitReturn(ctx, e.Node)
	}
	_, err = s.awaitRecovery(ctx)
	return err
}

// awaitReturn waits until the healed node works on its share of the shards and partitions.
func (s *Schedule) awaitReturn(ctx context.Context, node int) {
	e := s.recorder.New(history.Event{Kind: history.Recovery})
	for waited := time.Duration(0); sleep(ctx, pollInterval); waited += pollInterval {
		e.Note = s.missingShare(node)
		if e.Note == "" {
			s.recorder.Finish(e, history.OK)
			s.logf(e.Start, fmt.Sprintf("node %d has its share again after %.1fs", node, (s.Now()-e.Start).Seconds()))
			return
		}
		if waited >= s.Lasting.ReturnWithin {
			s.recorder.Finish(e, history.Failed)
			return
		}
	}
}

// missingShare describes the work of which the node has too little, or returns "". A balance may
// leave a node one unit short.
func (s *Schedule) missingShare(node int) string {
	for _, class := range []string{history.ShardWork, history.PartitionWork} {
		if held, all := s.Log.Share(node, class); held < all/s.Nodes-1 {
			return fmt.Sprintf("node %d works on %d of %d %ss", node, held, all, class)
		}
	}
	return ""
}

// measure keeps the fault going for adaptTime and Duration. The fault then continues until every
// activity of the cluster and of the healthy nodes has made progress in the second half of Duration
// or later.
func (s *Schedule) measure(ctx context.Context, fault *cycle) error {
	if err := fault.run(ctx, adaptTime+s.Lasting.ExtraAdaptTime); err != nil || ctx.Err() != nil {
		return err
	}
	e := s.recorder.New(history.Event{Kind: history.Measured, Name: s.Lasting.Name, Outcome: history.OK})
	if s.Lasting.Shared {
		e.Value = history.AllNodes
	}
	s.logf(e.Start, fmt.Sprint("measuring for ", s.Duration))
	err := fault.run(ctx, s.Duration)
	e.End = s.Now()
	sick := fmt.Sprintf("node %d:", fault.nodes[0])
	for waited := time.Duration(0); err == nil && ctx.Err() == nil; waited += pollInterval {
		stalled := slices.DeleteFunc(s.Log.Stalled(s.Nodes, e.Start+s.Duration/2), func(activity string) bool {
			if s.Lasting.Shared {
				// This activity must keep up with its schedule, whose runs may now outlast the period. The
				// steady schedules show that runs complete, and the recovery shows that this one catches up.
				return strings.HasSuffix(activity, ": cron")
			}
			return strings.HasPrefix(activity, sick)
		})
		if len(stalled) == 0 || waited >= s.RecoverWithin {
			e.Note = strings.Join(stalled, ", ")
			break
		}
		err = fault.run(ctx, pollInterval)
	}
	if e.End-e.Start >= time.Second { // An interrupt may have left nothing to judge.
		s.Log.Add(e)
	}
	return err
}

// A cycle repeats the phases of a lasting fault.
type cycle struct {
	phases []Phase
	nodes  []int
	now    func() time.Duration

	begun int           // the number of phases so far
	next  time.Duration // when the next phase begins
}

// run continues the cycle for d, or until ctx ends. The time counts from when a phase that is due
// has taken effect, because filling a disk can be slow.
func (c *cycle) run(ctx context.Context, d time.Duration) error {
	err := c.advance()
	for end := c.now() + d; err == nil && sleep(ctx, min(c.next, end)-c.now()) && c.now() < end; {
		err = c.advance()
	}
	return err
}

// apply takes a step on each of the fault's nodes.
func (c *cycle) apply(step func(node int) error) (err error) {
	for _, i := range c.nodes {
		err = errors.Join(err, step(i))
	}
	return err
}

// advance begins the next phase if it is due.
func (c *cycle) advance() error {
	if c.now() < c.next {
		return nil
	}
	phase := c.phases[c.begun%len(c.phases)]
	err := c.apply(phase.Begin)
	c.begun, c.next = c.begun+1, c.now()+phase.Length
	return err
}
