//go:build integration

package placement_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
)

const (
	// newsDelay is the time in which the planner learns of a change, and the test learns of the planner's move.
	newsDelay = 10 * time.Second
	// drainGrace is how long a drain still counts as wanted after its last caller and its last progress.
	drainGrace = 20*time.Second + newsDelay
	// untilFurtherNotice outlasts every test.
	untilFurtherNotice = 24 * time.Hour
)

// Drains, abandoned drains, stops, rollouts and brief absences follow each other at random. No shard loses
// tolerance unless a waiting caller has asked for that or a stopping node has forced it. In the end every
// shard has its data and all of its replicas.
func TestTolerance_RandomOperations(t *testing.T) {
	for _, seed := range harness.Seeds(3, 48) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			o := fleetOptions{replicas: 3, shards: 2, ephemeral: seed%2 == 1}
			if seed%3 == 2 {
				o.replicas = 5
			}
			o.nodes = o.replicas + r.IntN(3)/2
			runFleet(t, o, func(_ *testing.T, f *fleet) { (&operator{fleet: f, options: o, random: r}).run() })
		})
	}
}

// An operator works on a fleet at random, and remembers what could justify the loss of copies.
type operator struct {
	*fleet
	options fleetOptions
	random  *rand.Rand

	drains, absences sync.WaitGroup

	historyMu sync.Mutex // guards history
	history   map[string]*nodeHistory
}

// A nodeHistory says what the operator has done to a node.
type nodeHistory struct {
	index                int
	callers              int       // running calls of Drain
	drained, gone        bool      // gone means stopped for good
	wantedUntil          time.Time // of a drain without a caller
	stoppingUntil        time.Time
	downSince, downUntil time.Time
	drainingUntil        time.Time // of any drain, even an abandoned one
}

func (o *operator) run() {
	o.history = map[string]*nodeHistory{}
	for i := range o.Len() {
		o.register(i)
	}
	ctx, cancel := context.WithCancel(o.t.Context())
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() { o.watchLayouts(ctx) }) // Stops with ctx.

	steps := []func(){o.startDrain, o.startDrain, o.drainAfterAbandoning, o.drainAfterAbandoning, o.retire, o.replace, o.absent, o.addBrieflyAbsentSpare}
	for range 8 {
		steps[o.random.IntN(len(steps))]()
		o.pause(0, 15)
	}
	o.drains.Wait()
	o.absences.Wait()
	for _, i := range o.running() {
		harness.WantErr(o.t, "undrain", o.Node(i).Undrain(o.t.Context()), nil)
		o.note(i, "is undrained", func(h *nodeHistory) { h.drained, h.wantedUntil = false, time.Now().Add(newsDelay) })
	}
	for len(o.running()) < o.options.replicas {
		o.add()
	}
	o.Await("all replicas", harness.Throttle(func() bool {
		lacks := func(s node.ShardStatus) bool { return len(s.Replicas) < o.options.replicas }
		return !slices.ContainsFunc(o.Nodes()[0].Status().Shards, lacks)
	}))
	harness.AwaitReplicated(o.Cluster)
	o.wantIntact()
}

func (o *operator) seconds(least, most int) time.Duration {
	return time.Duration(1000*least+o.random.IntN(1000*(most-least))) * time.Millisecond
}

func (o *operator) pause(least, most int) { time.Sleep(o.seconds(least, most)) }

// pick returns the running nodes in random order.
func (o *operator) pick() []int {
	if len(o.running()) == 0 {
		o.absences.Wait()
	}
	nodes := o.running()
	o.random.Shuffle(len(nodes), func(i, k int) { nodes[i], nodes[k] = nodes[k], nodes[i] })
	return nodes
}

func (o *operator) register(i int) {
	o.historyMu.Lock()
	defer o.historyMu.Unlock()
	o.history[o.Node(i).ID()] = &nodeHistory{index: i}
}

// note logs an event of node i, and changes its history.
func (o *operator) note(i int, event string, change func(*nodeHistory)) {
	o.t.Logf("%s node %d %s", time.Now().Format("04:05.000"), i, event)
	o.historyMu.Lock()
	defer o.historyMu.Unlock()
	for _, h := range o.history {
		if h.index == i {
			change(h)
		}
	}
}

func (o *operator) add() int {
	i := o.Add(nil)
	o.register(i)
	o.note(i, "starts", func(*nodeHistory) {})
	return i
}

// prepareDrain returns a function that calls Drain on node i, and reports whether the call succeeded.
func (o *operator) prepareDrain(i int, timeout time.Duration) func() bool {
	n := o.Node(i)
	o.note(i, fmt.Sprint("drains for ", timeout), func(h *nodeHistory) {
		h.callers++
		h.drainingUntil = time.Now().Add(untilFurtherNotice)
	})
	return func() bool {
		err := n.Drain(harness.Within(o.t, timeout))
		o.note(i, fmt.Sprint("returns from Drain: ", err), func(h *nodeHistory) {
			h.callers--
			h.drained = h.drained || err == nil
			h.wantedUntil = time.Now().Add(drainGrace)
			h.drainingUntil = time.Now().Add(2*time.Minute + newsDelay)
		})
		return err == nil
	}
}

func (o *operator) drainInBackground(i int) {
	drain := o.prepareDrain(i, o.seconds(5, 30))
	o.drains.Go(func() { drain() }) // Stops with the timeout.
}

func (o *operator) startDrain() { o.drainInBackground(o.pick()[0]) }

// drainAfterAbandoning gives up one drain, and later drains a random node.
func (o *operator) drainAfterAbandoning() {
	o.prepareDrain(o.pick()[0], o.seconds(0, 3))()
	o.pause(30, 60)
	o.startDrain()
}

// retire stops nodes for good. A node with a lasting disk is drained first, and only restarts if that fails.
func (o *operator) retire() {
	if !o.options.ephemeral {
		if i := o.pick()[0]; o.prepareDrain(i, 20*time.Second)() {
			o.shutDown(i, true)
		} else {
			o.restart(i)
		}
		return
	}
	o.absences.Wait() // A crash during a stop may lose an ephemeral quorum.
	time.Sleep(newsDelay)
	nodes := o.pick()
	count := min(1+o.random.IntN(2), len(nodes)-1)
	harness.Concurrently(count, func(k int) { o.shutDown(nodes[k], true) })
}

// replace is one step of a rollout.
func (o *operator) replace() {
	if !o.options.ephemeral {
		o.restart(o.pick()[0])
		return
	}
	o.absences.Wait()
	old, added := o.pick()[0], o.add()
	for began := time.Now(); time.Since(began) < 3*time.Minute; time.Sleep(time.Second) {
		if o.ready(added) {
			o.shutDown(old, true)
			return
		}
	}
}

func (o *operator) shutDown(i int, forGood bool) {
	o.note(i, "stops", func(h *nodeHistory) { h.stoppingUntil = time.Now().Add(untilFurtherNotice) })
	err := o.tryStop(i) // Spare nodes may be lacking.
	o.note(i, fmt.Sprint("has stopped: ", err), func(h *nodeHistory) {
		h.stoppingUntil, h.gone = time.Now().Add(newsDelay), forGood
		h.downSince, h.downUntil = time.Now(), time.Now().Add(untilFurtherNotice)
	})
}

func (o *operator) restart(i int) {
	o.shutDown(i, false)
	o.returnSoon(i)
}

// returnSoon starts node i again after some seconds, which ends its drain.
func (o *operator) returnSoon(i int) {
	delay := o.seconds(2, 25)
	o.note(i, fmt.Sprint("is down for ", delay), func(h *nodeHistory) {
		h.downSince, h.downUntil = time.Now(), time.Now().Add(delay)
		if h.drainWanted() {
			h.drained, h.wantedUntil = false, h.downUntil.Add(drainGrace)
		}
	})
	o.absences.Go(func() { // Stops after the delay.
		time.Sleep(delay)
		o.Restart(i)
	})
}

func (o *operator) absent() {
	i := o.pick()[0]
	o.Kill(i)
	o.returnSoon(i)
}

// addBrieflyAbsentSpare drains other nodes while a new node restarts.
func (o *operator) addBrieflyAbsentSpare() {
	spare := o.add()
	o.pause(3, 10)
	o.restart(spare)
	nodes := o.pick()
	for _, i := range nodes[:min(len(nodes), 1+o.random.IntN(2))] {
		o.drainInBackground(i)
	}
}

// watchLayouts checks each change of a layout, as the planner's node sees it, until ctx ends.
func (o *operator) watchLayouts(ctx context.Context) {
	layouts := map[int][]string{}
	for ; ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
		for _, n := range o.Nodes() {
			shards := n.Status().Shards
			if len(shards) == 0 || shards[0].Owner != n.ID() {
				continue
			}
			for _, s := range shards {
				o.checkChange(s.Shard, layouts[s.Shard], s.Replicas)
				layouts[s.Shard] = s.Replicas
			}
			break
		}
	}
	if len(layouts) == 0 {
		o.t.Error("no layout was checked")
	}
}

func (o *operator) checkChange(shard int, from, to []string) {
	o.historyMu.Lock()
	defer o.historyMu.Unlock()
	for _, id := range from {
		if h := o.history[id]; !slices.Contains(to, id) && time.Now().Before(h.drainingUntil) && h.drainWanted() {
			h.wantedUntil = time.Now().Add(drainGrace) // The drain has made progress.
		}
	}
	// The planner may or may not know of the latest failures and returns.
	lowers := func(down func(*nodeHistory) bool) bool { return o.tolerance(to, down) < o.tolerance(from, down) }
	if len(to) >= len(from) || !lowers((*nodeHistory).mayBeDown) || !lowers((*nodeHistory).knownDown) {
		return
	}
	// A shard needs two nodes to keep more than one copy, and five to keep five.
	needed := min(len(from), o.options.replicas)
	if needed == 3 {
		needed = 2
	}
	has := func(match func(*nodeHistory) bool) bool {
		return slices.ContainsFunc(from, func(id string) bool { return match(o.history[id]) })
	}
	asked := has((*nodeHistory).drainWanted) && o.countNodes(o.stays) < needed
	forced := has((*nodeHistory).stopping) && o.countNodes((*nodeHistory).canReceive) < needed
	report := o.t.Logf
	if !asked && !forced {
		report = o.t.Errorf
	}
	report("%s shard %d shrinks from nodes %v to %v; asked: %v, forced: %v",
		time.Now().Format("04:05.000"), shard, o.indexes(from), o.indexes(to), asked, forced)
}

// tolerance returns how many more nodes of a layout may fail, up to the number that Replicas promises.
func (o *operator) tolerance(layout []string, down func(*nodeHistory) bool) int {
	tolerance := len(layout) / 2
	for _, id := range layout {
		if down(o.history[id]) {
			tolerance--
		}
	}
	return min(tolerance, o.options.replicas/2)
}

func (o *operator) countNodes(match func(*nodeHistory) bool) (count int) {
	for _, h := range o.history {
		if match(h) {
			count++
		}
	}
	return count
}

func (o *operator) indexes(layout []string) (nodes []int) {
	for _, id := range layout {
		nodes = append(nodes, o.history[id].index)
	}
	return nodes
}

// stays reports whether a drain must count on the node. An absent ephemeral node is not expected to return.
func (o *operator) stays(h *nodeHistory) bool {
	lost := h.gone || o.options.ephemeral && (h.stopping() || h.mayBeDown())
	return !lost && !h.drainWanted()
}

func (h *nodeHistory) drainWanted() bool {
	return h.callers > 0 || h.drained || time.Now().Before(h.wantedUntil)
}

func (h *nodeHistory) stopping() bool { return time.Now().Before(h.stoppingUntil) }

func (h *nodeHistory) mayBeDown() bool { return time.Now().Before(h.downUntil.Add(newsDelay)) }

func (h *nodeHistory) knownDown() bool {
	return time.Since(h.downSince) > newsDelay && time.Now().Before(h.downUntil)
}

// canReceive reports whether a stopping node, which cannot wait, can move its replicas to the node.
func (h *nodeHistory) canReceive() bool {
	draining := h.drained || time.Now().Before(h.drainingUntil)
	return !draining && !h.stopping() && !h.mayBeDown()
}
