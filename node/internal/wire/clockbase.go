package wire

// FromClock reports whether the plan bootstraps a cluster with Config.TokensFromClock. Such a plan
// describes a restore of no cluster, because older releases preserve and obey that description.
func (x *Plan) FromClock() bool {
	return x.GetRestored() != nil && x.GetRestored().GetFromCluster() == ""
}
