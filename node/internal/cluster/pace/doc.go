// Package pace measures how slow the cluster is, and adapts the node's timeouts to that.
//
// Each node measures its own delay: the wait in Go's run queue, its pauses, its syncs, and the round
// trips to the nodes with replicas. Only a delay that recurs counts. Nodes with replicas gossip their
// delays, and every node derives from them what a quorum cannot avoid. Clients may be hundreds, so
// they gossip nothing. A slow client asks a few of its fellow workers instead.
//
// Package fitness takes its pauses and syncs from here, but times links itself. An outage must count
// against a sick node there, and must raise no timeout here.
//
// None of this needs an owner or a cluster. A node pings its peers only after a sign of trouble, so a
// calm cluster sends nothing. Safety does not depend on the results; see package timing.
package pace
