// Package topology knows where the replicas of each shard belong, and which cluster format the
// nodes support.
//
// The shard map in the system shard is the authority. A node follows it, also polls its peers, and
// saves what it learns in its data directory. Layouts have generations, and a node never goes back
// to an older one. A layout says where replicas should be. Only a shard's Raft log says which
// replicas vote.
package topology
