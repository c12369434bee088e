package assign

import "cmp"

// canRun reports whether the worker can run a partition. The passes that balance make no move against it.
func (w *Worker) canRun(partition int) bool { return !w.Blocked.Has(uint64(partition)) }

// avoidBlocked gives another worker each partition that its planned worker cannot run. Unlike a Restriction, it
// changes nothing else, so a callback that hangs cannot keep the other partitions from moving.
func (p *planner) avoidBlocked() {
	for _, w := range p.Workers {
		for partition := 0; w.Blocked != "" && partition < len(p.next); partition++ {
			if p.next[partition].Worker != w.ID || w.canRun(partition) {
				continue
			}
			if to := p.substitute(partition); to != "" {
				p.next[partition] = Slot{to, Left}
			}
		}
	}
}

// substitute returns the best worker that can run a partition, or "". Within a rank that is the present holder,
// or else every plan would move the partition.
func (p *planner) substitute(partition int) string {
	counts := map[string]int{}
	for _, slot := range p.next {
		counts[slot.Worker]++
	}
	holder := p.Table[partition].Worker
	var best *Worker
	for i, w := range p.Workers {
		full := w.Max > 0 && counts[w.ID] >= w.Max
		takesWork := w.State == Active && w.Tier != TierDraining && !full
		if !takesWork || !w.canRun(partition) {
			continue
		}
		if best == nil || cmp.Or(
			cmp.Compare(w.Restriction.Rank(w.Tier), best.Restriction.Rank(best.Tier)),
			compareBool(w.ID != holder, best.ID != holder),
			cmp.Compare(counts[w.ID]*best.Weight, counts[best.ID]*w.Weight),
			cmp.Compare(w.ID, best.ID),
		) < 0 {
			best = &p.Workers[i]
		}
	}
	if best == nil {
		return ""
	}
	return best.ID
}
