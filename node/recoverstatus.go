package node

import "time"

// A RecoveredShard describes the last [Node.Recover] of a shard.
type RecoveredShard struct {
	Shard int       `json:"shard"`         // 0 is the system shard
	Time  time.Time `json:"time,omitzero"` // of the recovery
	// From is [ShardRecovery.From], or "" if that is unknown.
	From string `json:"from,omitempty"`
	// DataTime is the date of the backup, or of the copy's last write. Jobs that completed after that date
	// may be missing. It is zero if it is unknown, or if the shard started empty.
	DataTime time.Time `json:"data_time,omitzero"`
	// JobsHeld means that the shard runs no job until [Node.ResumeJobs].
	JobsHeld bool `json:"jobs_held"`
}

func (n *Node) recoveredShards(cl *cluster) (all []RecoveredShard) {
	origins := n.dir.State().RecoveryNotes.Origins
	for id, s := range cl.Shards {
		if s.Epoch() == 0 {
			continue
		}
		x := RecoveredShard{Shard: id, JobsHeld: s.JobsHeld()}
		if recovered := s.Layout().GetRecovery(); recovered.GetTime() != 0 {
			x.Time = time.Unix(0, recovered.GetTime()).UTC()
		}
		if origin := origins[id]; origin.Epoch == s.Epoch() {
			x.From, x.DataTime = origin.From, origin.Date
		}
		all = append(all, x)
	}
	return all
}
