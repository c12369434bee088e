// Package schedule injects seeded random faults into a cluster, in real or in virtual time.
//
// A run is a series of rounds. Each injects one or two faults, heals them, and waits until every
// activity of the workloads has made progress. The faults are drawn like cards from a shuffled
// deck, so every kind occurs before any is repeated. The seed decides their order and timing. Most
// faults strike the current owner of a shard or the holder of a lock, so two runs with one seed are
// similar but not equal.
//
// A run can instead have one lasting fault, during which all work must go on.
package schedule

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/history"
	"github.com/oarlock/oarlock/bench/chaos/internal/workload"
)

const (
	// A round can be shorter than a lease, or longer than a failover plus a session's TTL.
	shortestRound = 300 * time.Millisecond
	longestRound  = 8 * time.Second
	// longestCalm bounds the pause between recovery and the next fault.
	longestCalm = time.Second
	// clockAftermath is how long a lease or session can outlast the fault of a clock.
	clockAftermath = 10 * time.Second
	pollInterval   = 100 * time.Millisecond
	pollsPerStart  = 10 // limits the starts of a node that fails at once
)

// A Schedule describes a run.
type Schedule struct {
	Cluster       Cluster
	Nodes, Shards int
	Faults        []Fault
	Seed          uint64
	// Lasting, if not nil, is injected instead of the rounds.
	Lasting *LastingFault
	// Duration is the time after which no further round starts, or for which a lasting fault is
	// measured.
	Duration time.Duration
	// RecoverWithin limits each wait for progress. The run ends if the limit is exceeded.
	RecoverWithin time.Duration
	Log           *history.Log
	// Now returns the time since the start of the run.
	Now func() time.Duration
	// Logf reports each fault and recovery.
	Logf func(format string, args ...any)

	recorder *history.Recorder
	rand     *rand.Rand
	deck     []Fault
}

// Run starts the nodes and injects faults until the time is over or ctx ends. Violations go into
// the log. An error means that a fault could not be injected or healed.
func (s *Schedule) Run(ctx context.Context) error {
	s.recorder = &history.Recorder{Node: history.NoNode, Now: s.Now, Emit: s.Log.Add}
	s.rand = rand.New(rand.NewPCG(s.Seed, 0))
	recovered, err := s.awaitRecovery(ctx)
	if recovered && s.Lasting != nil {
		return s.runLasting(ctx)
	}
	for end := s.Now() + s.Duration; recovered && sleep(ctx, s.duration(0, longestCalm)) && s.Now() < end; {
		if err := s.round(ctx); err != nil {
			return err
		}
		recovered, err = s.awaitRecovery(ctx)
	}
	return err
}

// injected is a fault in progress.
type injected struct {
	Fault
	target Target
	event  history.Event
}

// round injects the next faults and heals them. A second fault starts during the first half of
// the round, and strikes another node.
func (s *Schedule) round(ctx context.Context) error {
	faults := s.draw()
	length := s.duration(shortestRound, longestRound)
	var active []injected
	spared := history.NoNode
	for k, f := range faults {
		x := injected{Fault: f, target: s.target(spared)}
		x.event = s.recorder.New(history.Event{Kind: history.Fault, Name: f.Name})
		spared, x.event.Node = x.target.Node, x.target.Node
		var err error
		x.event.Note, err = f.Inject(x.target)
		if err != nil {
			return fmt.Errorf("inject %s on node %d: %w", f.Name, x.target.Node, err)
		}
		s.logf(x.event.Start, strings.TrimSpace(fmt.Sprintf("%s: node %d %s", f.Name, x.target.Node, x.event.Note)))
		active = append(active, x)
		wait := length
		if k < len(faults)-1 {
			wait = s.duration(0, length/2)
		}
		length -= wait
		if !sleep(ctx, wait) {
			break
		}
	}
	for _, x := range active {
		if err := s.heal(x); err != nil {
			return fmt.Errorf("heal %s on node %d: %w", x.Name, x.target.Node, err)
		}
	}
	return nil
}

func (s *Schedule) heal(x injected) error {
	s.recorder.Finish(x.event, history.OK)
	if x.BreaksClock {
		e := s.recorder.New(history.Event{Kind: history.BadClock})
		e.Start, e.End, e.Outcome = x.event.Start, s.Now()+clockAftermath, history.OK
		s.Log.Add(e)
	}
	if x.Heal == nil {
		return nil
	}
	return x.Heal(x.target)
}

// draw takes the faults of one round from the deck.
func (s *Schedule) draw() []Fault {
	if len(s.deck) == 0 {
		s.deck = slices.Clone(s.Faults)
		s.rand.Shuffle(len(s.deck), func(i, k int) { s.deck[i], s.deck[k] = s.deck[k], s.deck[i] })
	}
	faults := []Fault{s.deck[0]}
	s.deck = s.deck[1:]
	if i := slices.IndexFunc(s.deck, func(f Fault) bool { return !f.Alone }); i >= 0 && !faults[0].Alone {
		faults = append(faults, s.deck[i])
		s.deck = slices.Delete(s.deck, i, i+1)
	}
	return faults
}

// target chooses a node other than spared. The choice takes one number from the schedule's
// generator, whoever owns the shards, so the later faults depend on the seed alone.
func (s *Schedule) target(spared int) Target {
	r := rand.New(rand.NewPCG(s.rand.Uint64(), 0))
	order := r.Perm(s.Nodes)
	node := spared
	switch r.IntN(6) {
	case 0, 1, 2:
		node = s.Log.Holder(history.ShardName(1 + r.IntN(s.Shards)))
	case 3, 4:
		node = s.Log.Holder(workload.LongLock)
	}
	if node == spared {
		node = order[slices.IndexFunc(order, func(i int) bool { return i != spared })]
	}
	return Target{Node: node, Others: slices.DeleteFunc(order, func(i int) bool { return i == node }), Rand: r}
}

// awaitRecovery starts the nodes that are down, and waits until every activity has made progress.
// It counts polls instead of time, so that a suspended lab does not blame the cluster.
func (s *Schedule) awaitRecovery(ctx context.Context) (recovered bool, err error) {
	e := s.recorder.New(history.Event{Kind: history.Recovery})
	since := e.Start
	for polls := 0; ctx.Err() == nil; polls++ {
		if polls%pollsPerStart == 0 { // A node may fail from a full disk after the disk was healed.
			for i := range s.Nodes {
				if err := s.Cluster.Start(i); err != nil {
					return false, fmt.Errorf("start node %d: %w", i, err)
				}
			}
		}
		if polls == 0 {
			since = s.Now() // the progress of a process that was shutting down does not count
		}
		stalled := s.Log.Stalled(s.Nodes, since)
		if len(stalled) == 0 {
			s.recorder.Finish(e, history.OK)
			s.logf(e.Start, fmt.Sprintf("healthy after %.1fs", (s.Now()-e.Start).Seconds()))
			return true, nil
		}
		if time.Duration(polls)*pollInterval >= s.RecoverWithin {
			e.Note = strings.Join(stalled, ", ")
			s.recorder.Finish(e, history.Failed)
			break
		}
		sleep(ctx, pollInterval)
	}
	return false, nil
}

func (s *Schedule) duration(low, high time.Duration) time.Duration {
	return low + time.Duration(s.rand.Int64N(int64(high-low)))
}

func (s *Schedule) logf(at time.Duration, text string) { s.Logf("%7.1fs  %s", at.Seconds(), text) }

// sleep waits for d. It returns false if ctx ends.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
