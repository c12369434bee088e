package place

import (
	"cmp"
	"slices"
)

// A Presence describes a node's process at this moment. A State changes more slowly, and a node that
// is stopping cannot wait for that.
type Presence struct {
	Running   bool
	New       bool // sets Node.New if the node still counts as Away
	Stopping  bool // the process is running, and waits until its shards can do without it
	Ephemeral bool // the node's replicas end with its process
	// Lingers says that an ephemeral node is stopping, but is still in its shutdown delay. Its replicas are
	// replaced, but are not given up, because a replacement may be about to start.
	Lingers bool
	Reserve bool // the node is Leaving only because of a drain, and takes replicas as a last resort
}

// Stops is what Rescue needs beside an Input.
type Stops struct {
	Nodes map[string]Presence // by ID; a missing node is not running
	// Lags reports whether a voter on a running node does not follow the shard's log.
	Lags func(shard int, node string) bool
	// Unproven lists the new nodes of a rollout that is failing, youngest first.
	Unproven []string
}

// A loss says why a replica cannot be counted on. The greatest loss is replaced first.
type loss int

const (
	noLoss       loss = iota
	stopsForNow       // its node stops and may return
	absent            // its node is down or lags, and may return
	stopsForGood      // its node stops and will not return
	lostForGood       // its node is gone, or went down before the replica could vote
)

// minRescued is the smallest layout that tolerates a failure.
const minRescued = 3

// rescue is a plan in which exactly the nodes that run and stay are Usable.
type rescue struct {
	*plan
	stops Stops
}

// Rescue returns up to Input.Moves moves that cannot wait for Next. Unlike Next, it may replace
// several replicas of a shard at once, and it trusts any node that is running:
//
//   - A replica moves off a node that stops for good.
//   - If a shard would lose its quorum with the stopping nodes, its replicas on stopping and absent
//     nodes are replaced. A restart that leaves a quorum moves nothing.
//   - A drained node takes these replicas, and lost ones, if no other node can.
//   - In a failing rollout, a lost replica goes to the node that is likely to last longest.
func Rescue(in Input, stops Stops) []Move {
	in.Nodes = slices.Clone(in.Nodes)
	for i := range in.Nodes {
		switch n, now := &in.Nodes[i], stops.Nodes[in.Nodes[i].ID]; {
		case now.Running && n.State == Away:
			n.State, n.New = Usable, n.New || now.New
		case !now.Running && n.State != Gone:
			n.State = Away
		}
	}
	r := rescue{newPlan(in), stops}
	for i := range r.nodes {
		r.nodes[i].NoRoom = r.nodes[i].NoRoom || r.presence(i).Stopping
		if len(stops.Unproven) > 0 {
			r.nodes[i].New = slices.Contains(stops.Unproven, r.nodes[i].ID)
		}
	}
	for s := range r.shards {
		if r.left > 0 && !r.shards[s].locked {
			r.rescueShard(s)
		}
	}
	return r.moves
}

func (r rescue) presence(n int) Presence { return r.stops.Nodes[r.nodes[n].ID] }

func (r rescue) lossOf(s, n int) loss {
	x, now := &r.nodes[n], r.presence(n)
	votes := slices.Contains(r.shards[s].voting(), n)
	switch {
	case x.State == Gone, !now.Running && !votes:
		return lostForGood
	case now.Stopping && x.State == Leaving, now.Lingers:
		return stopsForGood
	case !now.Running, votes && r.stops.Lags(s, x.ID):
		return absent
	case now.Stopping:
		return stopsForNow
	}
	return noLoss
}

// suffering counts the nodes whose loss is at least the given one.
func (r rescue) suffering(s int, nodes []int, least loss) (count int) {
	for _, n := range nodes {
		if r.lossOf(s, n) >= least {
			count++
		}
	}
	return count
}

// endangered reports whether a layout has no quorum of replicas that stay.
func (r rescue) endangered(s int, nodes []int) bool {
	return len(nodes) > 1 && 2*r.suffering(s, nodes, stopsForNow) >= len(nodes)
}

// inNeed reports whether a layout is about to lose its quorum or a copy.
func (r rescue) inNeed(s int, nodes []int) bool {
	return r.endangered(s, nodes) || r.suffering(s, nodes, stopsForGood) > 0
}

func (r rescue) rescueShard(s int) {
	old := r.shards[s].nodes
	if !slices.ContainsFunc(slices.Concat(old, r.shards[s].voters), func(n int) bool { return r.presence(n).Stopping }) {
		r.rebuild(s)
		return
	}
	least := stopsForGood
	if r.endangered(s, old) {
		least = stopsForNow
	}
	nodes := r.replaceWhile(s, old, r.pick, func(nodes []int) bool { return r.suffering(s, nodes, least) > 0 })
	mayShrink := !slices.ContainsFunc(nodes, func(n int) bool { return r.presence(n).Lingers })
	if mayShrink {
		nodes = r.shrink(s, nodes, least)
	}
	nodes = r.replaceWhile(s, nodes, r.pickReserve, func(nodes []int) bool { return r.inNeed(s, nodes) })
	if mayShrink {
		nodes = r.survivorOf(s, nodes)
	}
	if !slices.Equal(nodes, old) {
		r.move(s, r.lead(s, nodes), "nodes with its replicas are stopping")
	}
}

// shrink drops the worst replicas of a large layout that cannot be replaced.
func (r rescue) shrink(s int, nodes []int, least loss) []int {
	for len(nodes) > minRescued && (r.inNeed(s, nodes) || r.suffering(s, nodes, least) > 1) {
		nodes = r.withoutWorst(s, nodes)
		if len(nodes)%2 == 0 {
			nodes = r.withoutWorst(s, nodes)
		}
	}
	return nodes
}

// rebuild replaces a replica that is gone if only a drained node can take it, or a rollout is failing.
func (r rescue) rebuild(s int) {
	old := r.shards[s].nodes
	gone := slices.IndexFunc(old, func(n int) bool { return r.nodes[n].State == Gone && !r.nodes[n].late })
	if gone < 0 || len(old) != minRescued || r.lone(s) {
		return
	}
	rest := without(old, old[gone])
	n := r.pick(s, rest)
	switch {
	case n < 0:
		n = r.pickReserve(s, rest)
	case len(r.stops.Unproven) == 0:
		// This is an ordinary replacement, which the function Next plans.
		return
	case r.anyYoung(rest) && !r.nodes[n].Young: // The youngest node would be of the same age as a replica's.
	case r.nodes[n].New:
		n = r.pickYoungest(s, rest)
	}
	if n >= 0 {
		r.move(s, append(rest, n), r.why(old[gone]))
	}
}

// pickYoungest is pick among the unproven nodes. Processes of the same age tend to fail together, so
// the youngest is the least likely to fail along with a node that already has a replica.
func (r rescue) pickYoungest(s int, nodes []int) int {
	for _, id := range r.stops.Unproven {
		n := slices.IndexFunc(r.nodes, func(x node) bool { return x.ID == id })
		if n >= 0 && r.free(nodes, n) && !r.barred(s, n) {
			return n
		}
	}
	return -1
}

// replaceWhile replaces the worst replica for as long as that is needed and pick finds a node.
func (r rescue) replaceWhile(s int, nodes []int, pick func(s int, nodes []int) int, needed func([]int) bool) []int {
	for needed(nodes) {
		rest := r.withoutWorst(s, nodes)
		n := pick(s, rest)
		for taken := slices.Clone(rest); n >= 0 && r.lossOf(s, n) != noLoss; n = pick(s, taken) {
			taken = append(taken, n) // The node's replica lags.
		}
		if n < 0 {
			break
		}
		nodes = slices.Concat(rest, []int{n})
	}
	return nodes
}

// withoutWorst drops the replica with the greatest loss.
func (r rescue) withoutWorst(s int, nodes []int) []int {
	worst := slices.MaxFunc(nodes, func(a, b int) int { return cmp.Compare(r.lossOf(s, a), r.lossOf(s, b)) })
	if r.lossOf(s, worst) == noLoss {
		worst = r.worst(nodes)
	}
	return without(nodes, worst)
}

// pickReserve is pick among the drained nodes.
func (r rescue) pickReserve(s int, nodes []int) int {
	best := -1
	for n := range r.nodes {
		now := r.presence(n)
		available := now.Reserve && now.Running && !r.nodes[n].NoRoom && !r.nodes[n].late
		if !available || slices.Contains(nodes, n) || r.barred(s, n) {
			continue
		}
		if best < 0 || cmp.Or(r.crowded(nodes, n)-r.crowded(nodes, best), r.byLoad(n, best)) < 0 {
			best = n
		}
	}
	return best
}

// survivorOf shrinks a layout to its only staying replica if the others will not return. One copy is
// better than a quorum that is lost for good.
func (r rescue) survivorOf(s int, nodes []int) []int {
	rest := slices.DeleteFunc(slices.Clone(nodes), func(n int) bool {
		return r.presence(n).Ephemeral && r.lossOf(s, n) != noLoss
	})
	if len(rest) == 1 && r.lossOf(s, rest[0]) == noLoss {
		return rest
	}
	return nodes
}
