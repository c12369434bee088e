package assign

// The tiers of workers. A tier gets only the partitions that the earlier tiers have no room for.
const (
	TierFit = iota
	TierUnfit
	TierDraining
)

// A Condition is what gossip says about a worker. The zero value means that the worker is fit.
type Condition struct {
	Draining bool
	Unfit    string // the reason, if any
}

// Tiers returns the tier of each worker by its ID, and leaves out those in TierFit. total also counts
// the workers whose condition is unknown. A fault that most workers share is ignored. Otherwise the
// first worker to recover would get every partition.
func Tiers(conditions map[string]Condition, total int) map[string]int {
	tiers, unfit := map[string]int{}, map[string][]string{}
	for id, c := range conditions {
		if c.Draining {
			tiers[id] = TierDraining
		} else if c.Unfit != "" {
			unfit[c.Unfit] = append(unfit[c.Unfit], id)
		}
	}
	staying := total - len(tiers)
	for _, ids := range unfit {
		for _, id := range ids {
			if 2*len(ids) <= staying {
				tiers[id] = TierUnfit
			}
		}
	}
	return tiers
}
