package assign

import (
	"cmp"
	"slices"
)

// A State says what a worker can be given.
type State uint8

// The states of a worker.
const (
	Active     State = iota // takes its share
	Leaving                 // gives up all of its partitions
	Restarting              // keeps its partitions, and gets no more
)

// A Worker is a process that can hold partitions.
type Worker struct {
	ID     string
	Zone   string
	Weight int // at least 1
	Max    int // most partitions; 0 means no limit
	State  State
	// Tier ranks the active workers. A worker has partitions only if those of lower tiers are full.
	Tier int
	// Restriction applies to an active worker whose work fails.
	Restriction Restriction
	// Blocked has the partitions that the worker cannot run. It gets them only if no other worker has room.
	Blocked Units
	// Surplus is how many partitions more than its exact share the worker has in other pools. The
	// partitions that do not divide evenly go to the workers with the least.
	Surplus float64
}

// Input is everything that a plan depends on.
type Input struct {
	// ShardOf, if set, returns the shard of a partition; see Group.
	ShardOf func(partition int) int
	Table   Table
	Workers []Worker
	// Arrivals, if set, makes workers give up their displaced partitions first.
	Arrivals Arrivals
	// Loads has the load of each partition. Nil means that only the counts matter.
	Loads []float64
	// DeadBand is the fraction by which a worker's load may exceed its share before it is relieved.
	DeadBand float64
	// Price is the load by which a move must lower the busier of its two workers.
	Price float64
	// OnlyRepair skips the passes that balance. It is for a planner that does not know the loads yet.
	OnlyRepair bool
}

// A bin is an active worker and its partitions during planning.
type bin struct {
	Worker
	rank       int   // see Restriction.Rank
	order      int   // position among the bins, which breaks ties
	partitions []int // lightest first, once the passes that balance begin
	load       float64
	quota      int     // its share of the partitions
	share      float64 // its share of the load
	displaced  int     // how many of its partitions came with the last departure
	replaces   bool    // it has no partitions yet, and may take those of the last departure
}

// pressure is the bin's load relative to its weight, if extra were added.
func (b *bin) pressure(extra float64) float64 { return (b.load + extra) / float64(b.Weight) }

// An orphan is a partition that needs a worker.
type orphan struct {
	partition int
	from      *Worker // nil if the worker is unknown
	reason    Reason
}

// A planner is the state of one call of Plan.
type planner struct {
	Input
	next Table
	bins []*bin // of the tier that is being planned
}

// Plan returns the moves that lead to a balanced table, in order of their partitions. Without
// loads, each active worker ends within one partition of its exact share by weight, and so does each
// zone. No worker exceeds its cap; partitions for which there is no room get no worker.
func Plan(in Input) []Move {
	p := &planner{Input: in, next: slices.Clone(in.Table)}
	if p.Loads == nil {
		p.Loads = make([]float64, len(in.Table))
	}
	rest, orphans := p.collect()
	for balance := !in.OnlyRepair; len(rest) > 0; balance = false {
		p.bins, rest = firstTier(rest)
		orphans = p.evict(rest, orphans)
		displaced := p.displacements()
		p.markLastDeparture(displaced)
		p.setShares(orphans)
		orphans = p.place(orphans)
		if balance {
			for _, b := range p.bins {
				slices.SortFunc(b.partitions, p.lighter)
			}
			p.passOn(displaced)
			p.evenCounts()
			p.relieve()
		}
	}
	for _, o := range orphans {
		p.next[o.partition] = Slot{"", NoRoom}
	}
	p.avoidBlocked()
	var moves []Move
	for partition, slot := range p.next {
		if slot.Worker != in.Table[partition].Worker {
			moves = append(moves, Move{partition, slot})
		}
	}
	return moves
}

// collect returns the active workers with their partitions, by tier, and the partitions that must
// move.
func (p *planner) collect() (bins []*bin, orphans []orphan) {
	all := make([]*bin, len(p.Workers))
	for i, w := range p.Workers {
		all[i] = &bin{Worker: w, rank: w.Restriction.Rank(w.Tier)}
	}
	slices.SortFunc(all, func(a, b *bin) int { return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.ID, b.ID)) })
	pinned := p.pin(all)
	byID := make(map[string]*bin, len(all))
	for i, b := range all {
		b.order, byID[b.ID] = i, b
		if b.State == Active {
			bins = append(bins, b)
		}
	}
	for partition, slot := range p.Table {
		switch b := byID[slot.Worker]; {
		case pinned[partition]:
		case slot.Worker == "":
			orphans = append(orphans, orphan{partition, nil, Placed})
		case b == nil:
			orphans = append(orphans, orphan{partition, nil, Failed})
		case b.State == Leaving:
			orphans = append(orphans, orphan{partition, &b.Worker, Left})
		case b.State == Restarting:
		case b.Max > 0 && len(b.partitions) >= b.Max:
			orphans = append(orphans, orphan{partition, &b.Worker, OverCap})
		default:
			b.partitions = append(b.partitions, partition)
			b.load += p.Loads[partition]
		}
	}
	return bins, orphans
}

// pin takes the partitions that closed workers try or keep out of the planning, and returns them.
func (p *planner) pin(all []*bin) map[int]bool {
	pinned := map[int]bool{}
	for _, b := range all {
		r := b.Restriction
		for partition := 0; r.Closed && b.State == Active && partition < len(p.Table); partition++ {
			holds := p.Table[partition].Worker == b.ID
			wants := r.Tries(b.Tier, uint64(partition)) || holds && r.Keeps(b.Tier, uint64(partition))
			if !wants || pinned[partition] {
				continue
			}
			pinned[partition] = true
			p.next[partition] = Slot{b.ID, Count}
			if b.Max == 1 {
				b.State = Leaving // It has no room for its other partitions.
			}
			b.Max = max(b.Max-1, 0)
		}
	}
	return pinned
}

// firstTier splits bins that are sorted by tier.
func firstTier(bins []*bin) (first, rest []*bin) {
	n := 1
	for n < len(bins) && bins[n].rank == bins[0].rank {
		n++
	}
	return bins[:n], bins[n:]
}

// evict takes as many partitions from the workers of later tiers as this tier has room for beside
// the orphans, and returns them with the orphans. The last tier gives first.
func (p *planner) evict(later []*bin, orphans []orphan) []orphan {
	room := 0
	for _, b := range p.bins {
		room += cmp.Or(b.Max, len(p.Table)) - len(b.partitions)
	}
	for _, b := range slices.Backward(later) {
		for len(b.partitions) > 0 && len(orphans) < room {
			orphans = append(orphans, orphan{b.partitions[0], &b.Worker, Left})
			b.load, b.partitions = b.load-p.Loads[b.partitions[0]], b.partitions[1:]
		}
	}
	return orphans
}

// setShares gives each bin its quota of the partitions and its share of the load.
func (p *planner) setShares(orphans []orphan) {
	count, load, weight := len(orphans), 0.0, 0
	for _, o := range orphans {
		load += p.Loads[o.partition]
	}
	for _, b := range p.bins {
		count, load, weight = count+len(b.partitions), load+b.load, weight+b.Weight
	}
	for _, b := range p.bins {
		b.share = load * float64(b.Weight) / float64(weight)
	}
	setQuotas(p.bins, count)
}

// place gives each orphan to the least busy worker below its quota, in the orphan's zone if there
// is one. The heaviest orphans go first. Partitions that had a worker come before those that had
// none, in case there is no room for all. It returns the orphans that are left.
func (p *planner) place(orphans []orphan) (left []orphan) {
	slices.SortStableFunc(orphans, func(a, b orphan) int {
		return cmp.Or(
			compareBool(a.reason == Placed, b.reason == Placed),
			cmp.Compare(p.Loads[b.partition], p.Loads[a.partition]))
	})
	open := newVacancies(p.bins)
	for _, o := range orphans {
		to := open.best(o.from, func(*bin) bool { return true })
		if to == nil {
			left = append(left, o)
			continue
		}
		to.partitions = append(to.partitions, o.partition)
		to.load += p.Loads[o.partition]
		p.next[o.partition] = Slot{to.ID, o.reason}
		open.filled(to)
	}
	return left
}

// evenCounts moves partitions from workers above their quota to workers below it, as long as the
// receiver's load stays within its share. A busy donor gives its heaviest partition that fits, and
// any other donor its lightest.
func (p *planner) evenCounts() {
	open := newVacancies(p.bins)
	for _, from := range p.busiestFirst() {
		for len(from.partitions) > from.quota {
			lightest := p.Loads[from.partitions[0]]
			to := open.best(&from.Worker, func(b *bin) bool {
				// With fewer partitions than workers, each partition exceeds a worker's share of the load.
				swaps := len(b.partitions) == 0 && b.Weight >= from.Weight && b.Surplus < from.Surplus
				return swaps || b.load+lightest <= b.share*(1+rounding)
			})
			if to == nil {
				break
			}
			limit := max(min(to.share-to.load, from.load-from.share), lightest)
			i := p.countUpTo(from, limit) - 1
			for i >= 0 && !to.canRun(from.partitions[i]) {
				i--
			}
			if i < 0 {
				break
			}
			p.move(from, i, to, Count)
			open.filled(to)
		}
	}
}

// rounding is the relative error that sums of loads may have.
const rounding = 1e-9

// move moves the donor's partition at position i, and keeps both bins sorted.
func (p *planner) move(from *bin, i int, to *bin, why Reason) {
	partition := from.partitions[i]
	from.partitions = slices.Delete(from.partitions, i, i+1)
	at, _ := slices.BinarySearchFunc(to.partitions, partition, p.lighter)
	to.partitions = slices.Insert(to.partitions, at, partition)
	from.load -= p.Loads[partition]
	to.load += p.Loads[partition]
	if p.next[partition].Worker != p.Table[partition].Worker {
		why = p.next[partition].Reason // The first reason is the one that the move has.
	}
	p.next[partition] = Slot{to.ID, why}
}

// countUpTo returns how many of the bin's partitions have at most the given load.
func (p *planner) countUpTo(b *bin, load float64) int {
	n, _ := slices.BinarySearchFunc(b.partitions, load, func(partition int, load float64) int {
		if p.Loads[partition] <= load {
			return -1
		}
		return 1
	})
	return n
}

func (p *planner) lighter(a, b int) int {
	return cmp.Or(cmp.Compare(p.Loads[a], p.Loads[b]), cmp.Compare(a, b))
}

func (p *planner) busiestFirst() []*bin {
	return slices.SortedStableFunc(slices.Values(p.bins), func(a, b *bin) int {
		return cmp.Compare(b.pressure(0), a.pressure(0))
	})
}

// compareBool orders false before true.
func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}
