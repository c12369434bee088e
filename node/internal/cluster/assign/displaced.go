package assign

import (
	"cmp"
	"slices"
)

// A partition is displaced if it last moved because its worker left or failed. Passing such partitions
// to the next new worker undoes the departure, so a rollout moves each partition only twice.

// Arrivals has the number of the step in which each partition came to its worker. It is not stored. The
// planner that has seen a worker leave thus knows more than a planner that has only read a full step.
type Arrivals []uint32

// After returns the arrivals once the step with that number has been applied to t. It does not change a.
func (a Arrivals) After(t Table, s Step, number uint64) Arrivals {
	next := make(Arrivals, s.Size)
	copy(next, a)
	for _, m := range s.Moves {
		if m.Partition >= len(t) || t[m.Partition].Worker != m.Worker { // A full step repeats all slots.
			next[m.Partition] = uint32(number)
		}
	}
	return next
}

// displacedAt returns the step that displaced a partition, or 0.
func (p *planner) displacedAt(partition int) uint32 {
	reason := p.Table[partition].Reason
	displaced := reason == Left || reason == Failed
	if !displaced || partition >= len(p.Arrivals) {
		return 0
	}
	return p.Arrivals[partition]
}

// A displacement is a displaced partition on its current worker.
type displacement struct {
	partition int
	step      uint32
	bin       *bin
}

// displacements returns the displaced partitions of the bins, latest first.
func (p *planner) displacements() (all []displacement) {
	for _, b := range p.bins {
		for _, partition := range b.partitions {
			if step := p.displacedAt(partition); step != 0 {
				all = append(all, displacement{partition, step, b})
			}
		}
	}
	slices.SortFunc(all, func(a, b displacement) int {
		return cmp.Or(cmp.Compare(b.step, a.step), p.lighter(b.partition, a.partition))
	})
	return all
}

// markLastDeparture tells the bins how many partitions they have from the last departure, and which bins
// may replace the departed worker.
func (p *planner) markLastDeparture(displaced []displacement) {
	for _, d := range displaced {
		if d.step == displaced[0].step {
			d.bin.displaced++
		}
	}
	for _, b := range p.bins {
		b.replaces = len(displaced) > 0 && len(b.partitions) == 0
	}
}

// passOn moves displaced partitions from workers above their quota to workers below it. A new worker's
// load may reach halfway into the dead band, because the departed worker had no exact share either.
func (p *planner) passOn(displaced []displacement) {
	open := newVacancies(p.bins)
	for _, d := range displaced {
		if len(d.bin.partitions) <= d.bin.quota {
			continue
		}
		to := open.best(&d.bin.Worker, func(b *bin) bool {
			limit := b.share * (1 + rounding)
			if b.replaces {
				limit += b.share * p.DeadBand / 2
			}
			return b.load+p.Loads[d.partition] <= limit && b.canRun(d.partition)
		})
		if to != nil {
			i, _ := slices.BinarySearchFunc(d.bin.partitions, d.partition, p.lighter)
			p.move(d.bin, i, to, Count)
			open.filled(to)
		}
	}
}
