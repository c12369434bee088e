package owner

// A recovery replaces a shard's Raft group by a new group. An epoch numbers these groups, and the
// bootstrapped group has epoch 0. Each epoch has its own range of replica IDs, Raft terms and layout
// generations. The numbers of a new group therefore exceed even those that only lost nodes knew.
const epochSize = 1_000_000_000

// Epoch returns the epoch of a replica ID, a term or a layout generation.
func Epoch(number uint64) uint64 { return number / epochSize }

// EpochStart returns the number at which the range of an epoch begins.
func EpochStart(epoch uint64) uint64 { return epoch * epochSize }

// FirstReplica returns the ID of the replica with which the group of a recovery begins.
func FirstReplica(epoch uint64) uint64 { return EpochStart(epoch) + 1 }

// IsFirstReplica reports whether a recovery has created the replica.
func IsFirstReplica(replica uint64) bool {
	return Epoch(replica) > 0 && replica == FirstReplica(Epoch(replica))
}

// An Intent is one attempt to recover a shard. Every surviving node stores the intent before its
// source starts the new group. The zero Intent stands for none. The JSON form is stored.
type Intent struct {
	Epoch  uint64 `json:"epoch"`  // of the new group
	From   uint64 `json:"from"`   // epoch of the group that has stopped
	Source string `json:"source"` // the node that starts the new group
	// Term and Index name the last entry of the copy from which the shard continues.
	Term  uint64 `json:"term,string"`
	Index uint64 `json:"index,string"`
	// Base is the number above which tokens and revisions continue. It was chosen at Time, in Unix
	// nanoseconds.
	Base uint64 `json:"base,string"`
	Time int64  `json:"time,string"`
}

// AcceptsIntent reports whether a node may replace its stored intent by next. known is the epoch of
// the node's layout. As in Paxos, a later attempt either prevents an earlier attempt from starting its
// group, or is refused by the source that has started that group.
func AcceptsIntent(stored, next Intent, known uint64) bool {
	return known == next.From && (next == stored || next.Epoch > stored.Epoch)
}

// MayStartGroup reports whether the source may start the group of an intent that all survivors accepted.
func MayStartGroup(stored, accepted Intent, known uint64) bool {
	return stored == accepted && known == accepted.From
}

// MayRun reports whether a node may run a replica. A replica whose group the node has left never
// votes or renews a session again. A first replica waits until its layout has been adopted.
func MayRun(replica uint64, stored Intent, known uint64) bool {
	epoch := Epoch(replica)
	left := epoch < known || stored.Epoch != 0 && epoch <= stored.From
	early := IsFirstReplica(replica) && epoch > known
	return !left && !early
}

// A RestartCheck is what a restarting node has found out before it runs its replicas. The node may have
// missed a recovery, and may form a quorum of a replaced group with other nodes that have missed it.
type RestartCheck struct {
	Nodes   int // nodes with replicas, according to the node's own layouts
	Running int // those that have answered, and that already run their replicas
	// GroupsLed means that peers hear from a leader in each of the node's groups. Those groups had a quorum
	// within the last few election timeouts, so the start can only prolong a group that was running anyway.
	GroupsLed bool
	// AllAnswered means that every node that this node knows or can find has sent its layouts.
	AllAnswered bool
	// Waited means that there was enough time for all answers, and for a notice from any member.
	Waited bool
}

// MayResume reports whether a restarting node that has heard of no recovery may run its replicas. A few
// answers prove nothing, because those nodes may have missed the same recovery, and any silent node may
// be its survivor. The node cannot wait for ever, because a quorum must be able to start by itself.
func MayResume(c RestartCheck) bool {
	majorityRuns := 2*c.Running > c.Nodes
	return majorityRuns || c.GroupsLed || c.AllAnswered || c.Waited
}
