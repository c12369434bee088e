package assign

// relieve moves load away from the workers that exceed their share by more than the dead band. It
// stops halfway into the band, so that a small change does not start it again.
func (p *planner) relieve() {
	// A worker that takes a heavy partition may need relief in turn. Each move lowers the busier of
	// its two workers, so this ends.
	for moved := true; moved; {
		moved = false
		for _, from := range p.busiestFirst() {
			if from.load <= from.share*(1+p.DeadBand+rounding) {
				break
			}
			for from.load > from.share*(1+p.DeadBand/2) && p.shed(from) {
				moved = true
			}
		}
	}
}

// shed makes the best move from a worker to the least busy one that has room. It returns false if
// no move is worth its price.
func (p *planner) shed(from *bin) bool {
	var to *bin
	for _, b := range p.bins {
		canTake := b != from && (b.Max == 0 || len(b.partitions) < b.Max)
		if canTake && (to == nil || b.pressure(0) < to.pressure(0)) {
			to = b
		}
	}
	if to == nil {
		return false
	}
	// The best partition is next to the load that would make the two workers equally busy.
	weight, other := float64(from.Weight), float64(to.Weight)
	even := (from.load*other - to.load*weight) / (weight + other)
	above := p.countUpTo(from, even)
	best, bestGain := -1, max(p.Price, from.load*rounding)
	for i := max(above-1, 0); i <= above && i < len(from.partitions); i++ {
		load := p.Loads[from.partitions[i]]
		gain := from.load - weight*max(from.pressure(-load), to.pressure(load))
		if gain > bestGain && to.canRun(from.partitions[i]) {
			best, bestGain = i, gain
		}
	}
	if best < 0 {
		return false
	}
	p.move(from, best, to, Load)
	return true
}
