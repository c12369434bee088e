// Package balance moves ownerships between a shard's replicas. It never moves replicas.
//
// Each node hands the shards that it owns to the first suitable replica in the layout. It prefers
// nodes on which Own runs and has capacity, and among those the fit ones. A new ownership stays for
// a while, unless its node runs no Own and a worker can take the shard.
// An owner also waits a while for a preferred replica that does not vote yet, and meanwhile a worker
// hands nothing to a node without Own.
//
// A target must have been alive for a while and must keep up with the log. Failed handovers back
// off, and the ranking never moves a shard back and forth. A bad choice costs only time, because the
// handover itself is safe.
package balance
