package wire

// FromClock reports whether the plan bootstraps a cluster with a base from the clock. Such a plan
// describes a restore of no cluster.
func (x *Plan) FromClock() bool {
	return x.GetRestored() != nil && x.GetRestored().GetFromCluster() == ""
}

// ClockBase returns the base with which the cluster was bootstrapped. It is zero for a cluster whose
// numbers began at 1, and for a restored cluster.
func (x *Plan) ClockBase() uint64 {
	if !x.FromClock() {
		return 0
	}
	return x.GetRestored().GetBase()
}
