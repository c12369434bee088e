package wire

import "cmp"

// ChangedReplicas returns the replication factor that was set after the bootstrap, or 0 if the plan's
// layouts have none.
func (x *Plan) ChangedReplicas() uint32 {
	for _, sets := range [][]*ReplicaSet{x.GetLayout(), x.GetSets()} {
		if len(sets) > 0 {
			return sets[0].GetReplicasSetting()
		}
	}
	return 0
}

// CurrentReplicas returns the replication factor as of the plan's layouts.
func (x *Plan) CurrentReplicas() int { return int(cmp.Or(x.ChangedReplicas(), x.GetReplicas())) }
