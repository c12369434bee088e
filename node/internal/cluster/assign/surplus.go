package assign

// Surplus returns how many partitions more than its exact share a worker has, from -1 to 1. It is
// zero for a worker that is not balanced, or whose cap decides its share.
func Surplus(in Input, worker string) float64 {
	in.Loads = make([]float64, len(in.Table))
	bins, _ := (&planner{Input: in, next: make(Table, len(in.Table))}).collect()
	if len(bins) == 0 {
		return 0
	}
	bins, _ = firstTier(bins)
	count := 0
	for _, b := range bins {
		count += len(b.partitions)
	}
	bins, count, weight := fillCapped(bins, count)
	for _, b := range bins {
		if b.ID == worker {
			return min(max(float64(len(b.partitions))-float64(count*b.Weight)/float64(weight), -1), 1)
		}
	}
	return 0
}
